package restore

import (
	"errors"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
)

// Whether a cluster may be replaced, by what each member and its host answered: yes, no, or unknown.
func TestQuorum(t *testing.T) {
	untrusted := &etcd.Error{What: "the server's certificate is not trusted",
		Err: errors.Join(etcd.ErrUnreachable, etcd.ErrTLS)}
	refused := &etcd.Error{What: "connection refused", Err: errors.Join(etcd.ErrUnreachable,
		syscall.ECONNREFUSED)}
	running := hostapi.State{Active: true, Running: []hostapi.Process{{PID: 1}}}
	answer := func(q decide.Quorum) hostapi.State {
		s := running
		s.Answer = &hostapi.HostAnswer{Quorum: q, Detail: string(q)}
		return s
	}
	crashing := hostapi.State{Active: true, Exits: hostapi.EndsAgain}
	type member struct {
		host   *hostapi.State // nil: it could not be inspected
		status etcd.MemberStatus
	}
	stopped := member{&hostapi.State{}, etcd.MemberStatus{Err: refused}}
	away := member{nil, etcd.MemberStatus{Err: refused}}
	leaderless := member{&running, etcd.MemberStatus{}}
	at := func(s hostapi.State) member { return member{&s, etcd.MemberStatus{Err: untrusted}} }
	for _, tc := range []struct {
		name    string
		members []member
		fenced  []string
		healthy []string
		quorum  decide.Quorum
		flag    string
	}{
		{"all are stopped", []member{stopped, stopped, stopped}, nil, nil, decide.QuorumNo, ""},
		{"one serves", []member{{&running, etcd.MemberStatus{Leader: 1}}, stopped, stopped}, nil,
			[]string{"a"}, decide.QuorumYes,
			"--replace-healthy dcs"},
		{"all run without a leader", []member{leaderless, leaderless, leaderless}, nil, nil, decide.QuorumNo, ""},
		{"their hosts report that they have no quorum", []member{at(answer(decide.QuorumNo)), at(answer(decide.QuorumNo)),
			stopped},
			nil,
			nil, decide.QuorumNo, ""},
		{"their hosts cannot tell", []member{at(answer(decide.QuorumUnknown)), at(answer(decide.QuorumUnknown)), stopped},
			nil, nil,
			decide.QuorumUnknown, "--replace-healthy dcs"},
		{"one cannot be told, which is no majority", []member{at(answer(decide.QuorumUnknown)), stopped, stopped}, nil, nil,
			decide.QuorumNo, ""},
		{"they report a leader, and answer no read", []member{{&running, etcd.MemberStatus{Leader: 1}},
			{&running, etcd.MemberStatus{Leader: 1}}, stopped}, nil, nil, decide.QuorumUnknown, "--replace-healthy dcs"},
		{"two keep crashing", []member{at(crashing), at(crashing), stopped}, nil, nil, decide.QuorumNo, ""},
		{"two hosts are away", []member{stopped, away, away}, nil, nil, decide.QuorumUnknown, "--fenced b --fenced c"},
		{"two hosts are away, and fenced", []member{stopped, away, away}, []string{"b", "c"}, nil, decide.QuorumNo, ""},
		{"one host is away, one cannot be told", []member{at(answer(decide.QuorumUnknown)), away, stopped}, nil, nil,
			decide.QuorumUnknown,
			"--fenced b or --replace-healthy dcs"},
		{"a member on a host that is away reports no leader", []member{stopped, {nil, etcd.MemberStatus{}},
			{nil, etcd.MemberStatus{}}}, nil, nil, decide.QuorumNo, "--fenced b --fenced c"},
		{"fencing one leaves a minority", []member{stopped, away, away}, []string{"c"}, nil, decide.QuorumNo, ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newRestoration(&Options{Cluster: "dcs"}, intent{Fenced: tc.fenced})
			o := &observation{states: map[string]hostapi.State{}, errs: map[string]error{}, healthy: tc.healthy}
			for i, m := range tc.members {
				name := string(rune('a' + i))
				r.Members = append(r.Members, hostapi.Placed{Name: name, ClientURL: name})
				m.status.Endpoint = name
				o.statuses = append(o.statuses, m.status)
				if m.host == nil {
					o.errs[name] = fmt.Errorf("no route to %s", name)
				} else {
					o.states[name] = *m.host
				}
			}
			lists := r.fleet.listVoters(t.Context(), o)
			if got := lists[0].Fence(tc.fenced).Quorum(); got != tc.quorum {
				t.Errorf("quorum %s, want %s: %+v", got, tc.quorum, lists[0])
			}
			flag := ""
			for _, refusal := range refusalsOf(t, r, o) {
				flag += refusal.Flag
			}
			if flag != tc.flag {
				t.Errorf("refused with %q, want %q", flag, tc.flag)
			}
		})
	}
}

// An etcd that is going to be started again is waited for, unless its host shows that this start cannot lead to a vote.
func TestWaitForARestart(t *testing.T) {
	written, joins := time.Now(), &hostapi.Flags{InitialState: "existing"}
	late := &etcd.Termination{Fault: etcd.FaultData, IsLate: true}
	for name, test := range map[string]struct {
		host      hostapi.State
		isAwaited bool
	}{
		"it has failed on its data": {hostapi.State{LastWrite: written, LastEnd: &etcd.Termination{Fault: etcd.FaultData}},
			false},
		"it has served before that": {hostapi.State{LastWrite: written, LastEnd: late}, true},
		"its port was taken": {hostapi.State{LastWrite: written, LastEnd: &etcd.Termination{Fault: etcd.FaultMachine}},
			true},
		"its end is unknown":           {hostapi.State{LastWrite: written, Flags: joins}, true},
		"it must join without a log":   {hostapi.State{Flags: joins}, false},
		"it will start an empty etcd":  {hostapi.State{Flags: &hostapi.Flags{InitialState: "new"}}, true},
		"its data dir may not be read": {hostapi.State{Flags: joins, Unseen: true}, true},
	} {
		test.host.Active, test.host.Exits = true, 1
		o := &observation{states: map[string]hostapi.State{"a": test.host}}
		voters := decide.Voters{o.voterOf(hostapi.Placed{Name: "a"})}
		if voters.MayElect() != test.isAwaited || voters.Quorum() != decide.QuorumNo {
			t.Errorf("%s: %+v", name, voters[0])
		}
	}
}

// The cluster's own list of members decides, also where the configuration names others.
func TestListedMembers(t *testing.T) {
	r := restorationOf(&Options{Cluster: "dcs"})
	o := &observation{states: map[string]hostapi.State{}}
	for i := range 3 {
		name := fmt.Sprintf("m%d", i+1)
		r.Members = append(r.Members,
			hostapi.Placed{Name: name, PeerURL: fmt.Sprintf("http://127.0.0.1:%d", 1001+i),
				ClientURL: name})
		o.states[name] = hostapi.State{}
	}
	replaced := hostapi.ListedMember{Name: "m1", PeerURLs: []string{"http://127.0.0.2:1001"}}
	same := hostapi.ListedMember{Name: "m3", PeerURLs: []string{"http://localhost:1003"}}
	other := hostapi.ListedMember{Name: "n2", PeerURLs: []string{"http://127.0.0.2:1002"}}
	if at := r.fleet.configuredAs(t.Context(), replaced); at != nil {
		t.Errorf("a machine that took over the name m1 is taken for %s", at.PeerURL)
	}
	if at := r.fleet.configuredAs(t.Context(), same); at == nil || at.Name != "m3" {
		t.Errorf("m3 under another name of its host is %v", at)
	}
	unknown := func(name string) decide.Voter { return decide.Voter{Name: name, Quorum: decide.QuorumUnknown} }
	o.last = &memberList{from: "backup b1", members: []hostapi.ListedMember{replaced, other, same},
		quorum: map[string]decide.Voter{"m1": unknown("m1"), "n2": unknown("n2")}}
	refused := refusalsOf(t, r, o)
	if len(refused) != 1 || refused[0].Flag != "--fenced m1 --fenced n2" {
		t.Errorf("two replaced machines that may serve: %v", refused)
	}
}

func refusalsOf(t *testing.T, r *restoration, o *observation) []Refusal {
	return r.assess(decide.Restore, decide.Facts{Cluster: r.fleet.describeCluster(t.Context(), o)}).Refusals()
}
