package check

import (
	"context"
	"os"
	"strings"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
)

// addFreeSpace adds the free space of the members on this machine, unless the hosts were asked. etcd does not report
// it, and a healthy cluster needs no login, so that of the others is left to readiness.
func (t Target) addFreeSpace(ctx context.Context, res *Result) {
	if res.Facts.Hosts.Access == diagnosis.HostsAsked || t.Repair != nil {
		return
	}
	var configured []hostapi.Placed
	if t.Restorer != nil {
		if r, err := t.Restorer(ctx); err == nil { // it logs in nowhere before it is asked
			configured = r.Members
		}
	}
	local := map[string]decide.Machine{}
	for _, m := range configured {
		if m.Host == hostapi.HostLocal {
			local[m.Name] = readFreeSpace(m.DataDir, m.WALDir)
		}
	}
	var unseen []string
	for i, m := range res.Facts.Members {
		if machine := local[m.Name]; machine.Free != nil {
			res.Facts.Members[i].Machine = &machine
		} else if m.Answer == diagnosis.Serves && m.Failure == nil {
			unseen = append(unseen, m.Name)
		}
	}
	if len(unseen) == 0 {
		return
	}
	next := "that needs the setting members"
	switch {
	case t.Distribution != "":
		next = string(t.Distribution) + " manages the machines"
	case t.Restorer == nil && (t.IsRepairedOnNode || t.IsStatefulSet):
		next = "this process does not reach etcd's disks"
	case t.Restorer != nil:
		plan := message.Of(message.Run("repair", t.Name).With(message.Switch("--plan"))).Through(t.Command)
		next = plan.Choices[0].Command.String() + " reads it"
	}

	where := strings.Join(unseen, ", ")
	if len(res.Facts.Members) == 1 { // its name is often "default", like that of a cluster
		where = "etcd's machine"
	}
	res.NeverSeen = "the present free disk space of " + where + " (" + next + ")"
}

// readFreeSpace returns this machine with the fullest of some directories. Free is nil if none can be read.
func readFreeSpace(dirs ...string) (m decide.Machine) {
	m.Name, _ = os.Hostname() // only for a message
	for _, dir := range dirs {
		if _, err := os.Stat(dir); err != nil { // the configuration may be that of another machine
			continue
		}
		if free, err := disk.Free(dir); err == nil && (m.Free == nil || free < *m.Free) {
			m.DataDir, m.Free = dir, &free
		}
	}
	return m
}

// addUnseen adds what was not examined. why continues that phrase, and begins with its punctuation.
func (r *Result) addUnseen(what, why string) {
	r.Unseen = strings.TrimPrefix(r.Unseen+"; "+what+why, "; ")
}

// checkSpool adds a problem if the database of a member does not fit into the spool of this machine.
func (t Target) checkSpool(r *Result) {
	if t.CheckRoom == nil {
		return
	}

	var size int64
	for _, m := range r.Members {
		size = max(size, m.DBBytes)
	}

	err := t.CheckRoom(size)
	if err != nil {
		r.warn(ProblemDiskFull, "a backup or a restore from this machine would fail: "+err.Error())
	}
}
