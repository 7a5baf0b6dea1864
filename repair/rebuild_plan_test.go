package repair

import (
	"reflect"
	"testing"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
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

		silent   = PatroniScope{Name: "main", Nodes: 3}
		dataless = PatroniScope{Name: "main", Nodes: 3, IsProvenDataless: true}
		alive    = PatroniScope{Name: "main", Nodes: 3, Answering: 3}

		restoreOnly, main = []RebuildStep{RestoreEtcd}, []string{"main"}
	)
	on := func(machines ...Machine) RebuildFacts { return RebuildFacts{Machines: machines} }

	for name, c := range map[string]struct {
		facts RebuildFacts
		want  RebuildPlan
	}{
		"blank machines":        {on(blank), RebuildPlan{Steps: restoreOnly}},
		"a package has started": {on(blank, started), RebuildPlan{Steps: restoreOnly, SetAside: []string{"s"}}},
		"users are no keys":     {on(withUsers), RebuildPlan{Steps: restoreOnly, SetAside: []string{"u"}}},

		"all are given up":           {on(), RebuildPlan{}},
		"one disk has keys":          {on(blank, Machine{Member: "d"}), RebuildPlan{}},
		"it serves deleted files":    {on(Machine{Disk: NoData, Runs: true, Answers: true}), RebuildPlan{}},
		"it serves without a login":  {on(blank, Machine{Unreached: "no key", Answers: true}), RebuildPlan{}},
		"it serves somewhere else":   {on(Machine{Disk: NoData, Answers: true}), RebuildPlan{}},
		"the run of another command": {on(opened), RebuildPlan{}},

		"no login":  {on(blank, unreached), RebuildPlan{Task: AllowLogin, Subjects: []string{"x"}}},
		"no etcd":   {on(bare), RebuildPlan{Task: InstallEtcd, Subjects: []string{"e"}}},
		"no secret": {RebuildFacts{Machines: []Machine{blank}, LacksSecrets: true}, RebuildPlan{Task: ProvideSecrets}},

		"kubeadm": {RebuildFacts{Machines: []Machine{stacked}, HasFiles: true, LacksSecrets: true},
			RebuildPlan{Steps: []RebuildStep{WriteFiles, RunKubeadm, RestoreEtcd}, IsRestoreConfirmedAhead: true}},
		"kubeadm without its certificates": {on(stacked), RebuildPlan{Steps: restoreOnly}},
		"an external etcd": {RebuildFacts{Machines: []Machine{started}, HasFiles: true},
			RebuildPlan{Steps: []RebuildStep{WriteFiles, RestoreEtcd}, SetAside: []string{"s"},
				IsRestoreConfirmedAhead: true}},
		"files beside a running Patroni": {
			RebuildFacts{Machines: []Machine{blank}, HasFiles: true, Scopes: []PatroniScope{alive}},
			RebuildPlan{Steps: []RebuildStep{WriteFiles, RestoreEtcd}}},

		"Patroni is new": {RebuildFacts{Machines: []Machine{blank}, Scopes: []PatroniScope{silent}},
			RebuildPlan{Steps: restoreOnly, GivenUp: main}},
		"Patroni has survived": {RebuildFacts{Machines: []Machine{blank}, Scopes: []PatroniScope{alive}},
			RebuildPlan{Steps: restoreOnly}},
		"PostgreSQL is not restored": {RebuildFacts{Machines: []Machine{blank}, Scopes: []PatroniScope{dataless}},
			RebuildPlan{Task: RestorePostgres, Subjects: main}},
		"the restore waits for rows": {RebuildFacts{Machines: []Machine{opened}, Scopes: []PatroniScope{alive},
			HasBegun: true},
			RebuildPlan{Steps: restoreOnly, Resumes: true, GivenUp: main}},
		"the restore waits for nodes": {RebuildFacts{Machines: []Machine{opened}, Scopes: []PatroniScope{silent},
			HasBegun: true},
			RebuildPlan{Task: StartPatroni, Subjects: main}},
	} {
		if got := PlanRebuild(c.facts); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestJudgeDisk(t *testing.T) {
	for name, c := range map[string]struct {
		state hostapi.State
		want  DataDirState
	}{
		"no data dir":           {hostapi.State{}, NoData},
		"it may not be read":    {hostapi.State{Unseen: true}, MayHaveKeys},
		"etcd uses another one": {hostapi.State{OtherDir: "/data"}, MayHaveKeys},
		"an empty start":        {hostapi.State{Log: &hostapi.RaftLog{DBRevision: 1}}, NoKeys},
		"users":                 {hostapi.State{Log: &hostapi.RaftLog{DBRevision: 1, DBIndex: 9, Change: 8}}, NoKeys},
		"a write in the log":    {hostapi.State{Log: &hostapi.RaftLog{DBRevision: 1, DBIndex: 4, Change: 5}}, MayHaveKeys},
		"a damaged log":         {hostapi.State{Log: &hostapi.RaftLog{DBRevision: 1, Damage: "cut"}}, MayHaveKeys},
		"a database in use":     {hostapi.State{Log: &hostapi.RaftLog{}}, MayHaveKeys},
	} {
		if got := judgeDisk(c.state); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestAnswersCover(t *testing.T) {
	both := []string{"a", "b"}
	needed := RebuildAnswers{Fenced: both, GivenUp: []string{"/service/main"}}
	for _, c := range []struct {
		given RebuildAnswers
		want  bool
	}{
		{needed, true},
		{RebuildAnswers{both, []string{"main"}}, true},
		{RebuildAnswers{both, []string{"/service/main/"}}, true},
		{RebuildAnswers{both, []string{"other"}}, false},
		{RebuildAnswers{both, nil}, false},
		{RebuildAnswers{both[:1], []string{"main"}}, false},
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
		{ServiceFacts{}, ServiceNowhere},
		{ServiceFacts{IsInPod: true}, ServiceInPod},
		{ServiceFacts{LastMachine: "h1", LastSeen: before, Replaced: []string{"h1"}}, ServiceNowhere},
		{ServiceFacts{LastMachine: "ops", LastSeen: before, Replaced: []string{"h1"}}, ServiceMaybeElsewhere},
		{ServiceFacts{LastMachine: "h1", LastSeen: after, Replaced: []string{"h1"}}, ServiceElsewhere},
	} {
		c.facts.Began = began
		if got := c.facts.Place(); got != c.want {
			t.Errorf("%+v: got %d, want %d", c.facts, got, c.want)
		}
	}
}
