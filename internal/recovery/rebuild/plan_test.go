package rebuild

import (
	"reflect"
	"testing"
	"time"

	"github.com/requorum/requorum/restore"
)

func TestDecide(t *testing.T) {
	var (
		blank     = Machine{Member: "b", Disk: NoData}
		started   = Machine{Member: "s", Disk: NoKeys, Runs: true, Answers: true}
		withUsers = Machine{Member: "u", Runs: true, Answers: true, ServesNoKeys: true}
		stacked   = Machine{Member: "k", Disk: NoData, IsStacked: true, Uninstalled: "no manifest"}
		bare      = Machine{Member: "e", Disk: NoData, Uninstalled: "no unit"}
		unreached = Machine{Member: "x", Unreached: "no route"}
		opened    = Machine{Member: "o", Runs: true, Answers: true, HasOpenRun: true}

		silent   = Scope{Name: "main", Nodes: 3}
		dataless = Scope{Name: "main", Nodes: 3, IsProvenDataless: true}
		alive    = Scope{Name: "main", Nodes: 3, Answering: 3}

		restoreOnly, main = []Step{Restore}, []string{"main"}
	)
	on := func(machines ...Machine) Facts { return Facts{Machines: machines} }

	for name, c := range map[string]struct {
		facts Facts
		want  Plan
	}{
		"blank machines":        {on(blank), Plan{Steps: restoreOnly}},
		"a package has started": {on(blank, started), Plan{Steps: restoreOnly, SetAside: []string{"s"}}},
		"users are no keys":     {on(withUsers), Plan{Steps: restoreOnly, SetAside: []string{"u"}}},

		"all are given up":           {on(), Plan{}},
		"one disk has keys":          {on(blank, Machine{Member: "d"}), Plan{}},
		"it serves deleted files":    {on(Machine{Disk: NoData, Runs: true, Answers: true}), Plan{}},
		"it serves without a login":  {on(blank, Machine{Unreached: "no key", Answers: true}), Plan{}},
		"it serves somewhere else":   {on(Machine{Disk: NoData, Answers: true}), Plan{}},
		"the run of another command": {on(opened), Plan{}},

		"no login":  {on(blank, unreached), Plan{Task: AllowLogin, Subjects: []string{"x"}}},
		"no etcd":   {on(bare), Plan{Task: InstallEtcd, Subjects: []string{"e"}}},
		"no secret": {Facts{Machines: []Machine{blank}, LacksSecrets: true}, Plan{Task: ProvideSecrets}},

		"kubeadm": {Facts{Machines: []Machine{stacked}, HasFiles: true, LacksSecrets: true},
			Plan{Steps: []Step{WriteFiles, RunKubeadm, Restore}}},
		"kubeadm without its certificates": {on(stacked), Plan{Steps: restoreOnly}},
		"an external etcd": {Facts{Machines: []Machine{started}, HasFiles: true},
			Plan{Steps: []Step{WriteFiles, Restore}, SetAside: []string{"s"}}},

		"Patroni is new": {Facts{Machines: []Machine{blank}, Scopes: []Scope{silent}},
			Plan{Steps: restoreOnly, GivenUp: main}},
		"Patroni has survived": {Facts{Machines: []Machine{blank}, Scopes: []Scope{alive}}, Plan{Steps: restoreOnly}},
		"PostgreSQL is not restored": {Facts{Machines: []Machine{blank}, Scopes: []Scope{dataless}},
			Plan{Task: RestorePostgres, Subjects: main}},
		"the restore waits for rows": {Facts{Machines: []Machine{opened}, Scopes: []Scope{alive}, HasBegun: true},
			Plan{Steps: restoreOnly, Resumes: true, GivenUp: main}},
		"the restore waits for nodes": {Facts{Machines: []Machine{opened}, Scopes: []Scope{silent}, HasBegun: true},
			Plan{Task: StartPatroni, Subjects: main}},
	} {
		if got := Decide(c.facts); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestJudgeDisk(t *testing.T) {
	for name, c := range map[string]struct {
		state restore.State
		want  Disk
	}{
		"no data dir":           {restore.State{}, NoData},
		"it may not be read":    {restore.State{Unseen: true}, MayHaveKeys},
		"etcd uses another one": {restore.State{OtherDir: "/data"}, MayHaveKeys},
		"an empty start":        {restore.State{Log: &restore.RaftLog{DBRevision: 1}}, NoKeys},
		"users":                 {restore.State{Log: &restore.RaftLog{DBRevision: 1, DBIndex: 9, Change: 8}}, NoKeys},
		"a write in the log":    {restore.State{Log: &restore.RaftLog{DBRevision: 1, DBIndex: 4, Change: 5}}, MayHaveKeys},
		"a damaged log":         {restore.State{Log: &restore.RaftLog{DBRevision: 1, Damage: "cut"}}, MayHaveKeys},
		"a database in use":     {restore.State{Log: &restore.RaftLog{}}, MayHaveKeys},
	} {
		if got := judgeDisk(c.state); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestAnswersCover(t *testing.T) {
	both := []string{"a", "b"}
	needed := Answers{Fenced: both, GivenUp: []string{"/service/main"}}
	for _, c := range []struct {
		given Answers
		want  bool
	}{
		{needed, true},
		{Answers{both, []string{"main"}}, true},
		{Answers{both, []string{"/service/main/"}}, true},
		{Answers{both, []string{"other"}}, false},
		{Answers{both, nil}, false},
		{Answers{both[:1], []string{"main"}}, false},
	} {
		if got := c.given.Cover(needed); got != c.want {
			t.Errorf("%+v: got %v", c.given, got)
		}
	}
}

func TestServicePlace(t *testing.T) {
	began := time.Now()
	before, after := began.Add(-time.Minute), began.Add(time.Second)
	for _, c := range []struct {
		facts ServiceFacts
		want  ServicePlace
	}{
		{ServiceFacts{}, Nowhere},
		{ServiceFacts{IsInPod: true}, InPod},
		{ServiceFacts{LastMachine: "h1", LastSeen: before, Replaced: []string{"h1"}}, Nowhere},
		{ServiceFacts{LastMachine: "ops", LastSeen: before, Replaced: []string{"h1"}}, MaybeElsewhere},
		{ServiceFacts{LastMachine: "h1", LastSeen: after, Replaced: []string{"h1"}}, Elsewhere},
	} {
		c.facts.Began = began
		if got := c.facts.Place(); got != c.want {
			t.Errorf("%+v: got %d, want %d", c.facts, got, c.want)
		}
	}
}
