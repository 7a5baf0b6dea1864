package fatal

import (
	"strings"
	"testing"
	"unicode"
)

const (
	begins = `{"level":"info","msg":"Running: ","args":["etcd"]}` + "\n"
	ready  = `{"level":"info","msg":"ready to serve client requests"}` + "\n"
	// noise has the subjects of both faults.
	noise = `{"level":"warn","msg":"rejected a raft peer","error":"tls: bad certificate"}` + "\n"
)

func record(level, message, err string) string {
	return `{"level":"` + level + `","ts":"1","caller":"a/b.go:1","msg":"` + message + `","error":"` + err + `"}` + "\n"
}

func stackIn(code string) string {
	return "\ngoroutine 7 [running]:\n" + code + "(0x1)\n\ngoroutine 8 [select]:\ngo.etcd.io/raft/v3.(*node).run()\n"
}

func TestEnd(t *testing.T) {
	for name, c := range map[string]struct {
		output string
		exit   Exit
		want   End // zero for none
	}{
		"a record has more than its panic": {
			output: begins + record("panic", "cannot recover", "no snapshot") + noise + "panic: cannot recover\n" + stackIn("a"),
			want:   End{Line: "panic: cannot recover: no snapshot", Fault: Data}},
		"the code shows the fault": {output: "panic: 7 is odd\n" + stackIn("go.etcd.io/bbolt/internal/common.Assert"),
			want: End{Line: "panic: 7 is odd", Fault: Data}},
		"the flags of a page": {output: "panic: assertion failed: page 5: has unexpected type/flags: 0\n",
			want: End{Line: "panic: assertion failed: page 5: has unexpected type/flags: 0", Fault: Data}},
		"the flags of a bucket": {output: "panic: unexpected bucket header flag: 0\n" + stackIn("go.etcd.io/bbolt.spill"),
			want: End{Line: "panic: unexpected bucket header flag: 0", Fault: Data}},
		"the flags of etcd": {output: "flag provided but not defined: -wal\nUsage:\n",
			want: End{Line: "flag provided but not defined: -wal", Fault: Machine}},
		"other goroutines do not": {output: "panic: invalid memory address\n" + stackIn("net/http.serve"),
			want: End{Line: "panic: invalid memory address"}},
		"the first of two panics": {output: "panic: one\n\tpanic: two\n" + stackIn("a"), want: End{Line: "panic: one"}},
		"the machine before the data": {output: record("panic", "failed to open database", "open db: permission denied"),
			want: End{Line: "panic: failed to open database: open db: permission denied", Fault: Machine}},
		"a path is no subject": {output: record("fatal", "odd", "/etc/tls/a and /srv/wal/b"),
			want: End{Line: "odd: /etc/tls/a and /srv/wal/b"}},
		"a missing file of the settings": {output: record("fatal", "failed", "open /a/b.pem: no such file or directory"),
			want: End{Line: "failed: open /a/b.pem: no such file or directory", Fault: Machine}},
		"an empty member does not blame its machine": {
			output: record("fatal", "discovery failed", "member 1 has already been bootstrapped"),
			want:   End{Line: "discovery failed: member 1 has already been bootstrapped"}},
		"a removed member does not blame its listener": {
			output: begins + record("fatal", "listener failed", "server is stopping"), exit: Failure,
			want: End{Line: "status"}},
		"3.4 in the journal": {output: "etcd Version: 3.4.23\n<2>walpb: crc mismatch\n",
			want: End{Line: "walpb: crc mismatch", Fault: Data}},
		"the console format": {output: "2026-01-02T03:04:05Z\tfatal\ta/b.go:1\tfailed\t{\"error\": \"wal: torn\"}\n",
			want: End{Line: "failed: wal: torn", Fault: Data}},
		"after it has served": {output: begins + ready + "fatal error: runtime: out of memory\n",
			want: End{Line: "fatal error: runtime: out of memory", Fault: Machine, IsLate: true, IsGuess: true}},
		"after a long run": {output: strings.Repeat(noise, MaxLines) + "panic: odd\n",
			want: End{Line: "panic: odd", IsLate: true}},
		"killed for memory": {output: begins + noise, exit: OutOfMemory,
			want: End{Line: "the kernel has killed it for lack of memory", Fault: Machine}},
		"killed without a word": {output: begins + noise, exit: Failure, want: End{Line: "status"}},
		"etcd has not run": {output: "sh: etcd: Permission denied\n", exit: Failure,
			want: End{Line: "sh: etcd: Permission denied", Fault: Machine}},
		"a script proves no fault in the data": {output: "no snapshot\n", exit: Failure, want: End{Line: "no snapshot"}},
		"a stop":                               {output: begins + ready + noise},
		"the end of an earlier run":            {output: begins + "panic: odd\n" + begins + noise},
		"what a client wrote":                  {output: begins + record("warn", `slow\npanic: wal`, "fatal error: wal")},
		"text stays text": {output: record("fatal", `a\u001b[2J\nb`, strings.Repeat("x", 999)),
			want: End{Line: "a·[2J b: " + strings.Repeat("x", 290) + "…"}},
	} {
		got := End{}
		if end := (Run{Output: Lines(c.output), Exit: c.exit, Status: "status"}).End(); end != nil {
			got = *end
		}
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func FuzzEnd(f *testing.F) {
	f.Add(begins + record("panic", "a", "b") + "panic: a\n" + stackIn("c") + "Usage:\n")
	f.Fuzz(func(t *testing.T, output string) {
		end := Run{Output: Lines(output), Exit: Failure}.End()
		if end == nil || strings.ContainsFunc(end.Line, unicode.IsControl) {
			t.Errorf("%+v", end)
		}
	})
}
