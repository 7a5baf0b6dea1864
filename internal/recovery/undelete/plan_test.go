package undelete

import (
	"testing"

	"github.com/requorum/requorum/internal/history/objects"
)

// The plan is for the object with the name root.
func TestDecide(t *testing.T) {
	complete := fields{"status.conditions": listOf(map[string]any{"type": "Complete", "status": "True"})}
	runsOnce := fields{"spec.restartPolicy": "Never"}

	for _, test := range []struct {
		dir, name string
		past      fields
		want      outcome
	}{
		{"deployments", "plain", fields{}, outcome{Create, silent}},

		// A controller creates its objects again, but not their data.
		{"replicasets", "controlled", controlledBy("Deployment", "web"), outcome{Leave, silent}},
		{"replicasets", "root", controlledBy("Deployment", "web"), outcome{Create, silent}},
		{objects.Pods, "root", controlledBy("ReplicaSet", "web"), outcome{Leave, silent}},
		{objects.Secrets, "of-an-operator", controlledBy("Database", "db"), outcome{Create, silent}},
		{objects.Claims, "ephemeral", controlledBy("Pod", "web"), outcome{Leave, silent}},
		{objects.Endpoints, "selecting", fields{}, outcome{Leave, silent}},
		{objects.Endpoints, "external", fields{}, outcome{Create, silent}},
		{objects.ConfigMaps, "kube-root-ca.crt", fields{}, outcome{Leave, silent}},
		{objects.Accounts, "default", fields{}, outcome{Leave, silent}},
		{objects.Accounts, "default", fields{"automountServiceAccountToken": false}, outcome{Create, withNote}},
		{"minions", "node", fields{}, outcome{Skip, withNote}},

		// An earlier deletion stays, unless it concerns a volume.
		{objects.ConfigMaps, "terminating", terminating, outcome{Skip, withNote}},
		{objects.Claims, "terminating", terminating, outcome{Create, withNote}},

		// No work is done twice.
		{objects.Jobs, "complete", complete, outcome{Skip, withNote}},
		{objects.Jobs, "running", fields{}, outcome{Create, withNote}},
		{objects.Jobs, "suspended", fields{"spec.suspend": true}, outcome{Create, silent}},
		{objects.Pods, "root", fields{"status.phase": "Succeeded"}, outcome{Skip, withNote}},
		{objects.Pods, "once", runsOnce, outcome{Skip, withNote}},
		{objects.Pods, "root", runsOnce, outcome{Create, silent}},
		{objects.Pods, "server", fields{}, outcome{Create, silent}},

		// Some objects cannot return as they were.
		{objects.Secrets, "token", fields{"type": objects.TokenType}, outcome{Create, withNote}},
		{objects.Services, "balanced", fields{"spec.type": "LoadBalancer"}, outcome{Create, withNote}},
	} {
		p := emptyPlan()
		p.addPast(objects.Services, "selecting", fields{"spec.selector.app": "web"})
		p.addPast(objects.Services, "external", fields{})
		s := p.addPast(test.dir, test.name, test.past)
		p.Root.ID = objects.ID{Dir: test.dir, Namespace: s.Namespace, Name: "root"}

		s.Action, s.Note = p.decide(s)
		if got := outcomeOf(s); got != test.want {
			t.Errorf("%s with %v: %v, want %v", s.ID, test.past, got, test.want)
		}
		if s.Dir == objects.Jobs && s.Action == Create && s.fresh.Field("spec", "suspend") != true {
			t.Errorf("%s would run again", s.ID)
		}
	}
}

// Another object has taken the name. That is a problem if workloads would start with other data or other rights.
func TestKeep(t *testing.T) {
	for _, test := range []struct {
		dir        string
		past, live fields
		want       remark
	}{
		{objects.Secrets, fields{"data.a": "1"}, fields{"data.a": "1", "data.b": "2"}, silent},
		{objects.Secrets, fields{"data.a": "1"}, fields{"data.a": "2"}, withProblem},
		{objects.Secrets, fields{"metadata.labels.a": "1"}, fields{}, withNote},
		{"deployments", fields{"spec.paused": true}, fields{}, withNote},
		{objects.Accounts, fields{"automountServiceAccountToken": false}, fields{}, withProblem},
		{policies, fields{"spec.a": "1"}, fields{"spec.a": "1", "spec.ingress": "all"}, withProblem},
		{objects.Volumes, fields{"spec.nfs.path": "/a"}, fields{"spec.nfs.path": "/b"}, withProblem},
	} {
		p := emptyPlan()
		s := p.addPast(test.dir, "old", test.past)
		s.live = test.live.build("new")

		p.keep(s)
		if got := outcomeOf(s); got != (outcome{Exists, test.want}) {
			t.Errorf("%s was %v and is %v: %v, want %s", test.dir, test.past, test.live, got, test.want)
		}
	}
}

func TestIsDoomed(t *testing.T) {
	exists, owned := fields{}, controlledBy("Deployment", "web")
	for name, test := range map[string]struct {
		namespace, owner, object fields // as they are now
		want                     bool
	}{
		"it is gone already":           {exists, nil, nil, false},
		"it has no owner":              {exists, nil, exists, false},
		"its owner exists":             {exists, exists, owned, false},
		"its owner is not in the plan": {exists, nil, controlledBy("Deployment", "other"), false},
		"it is terminating":            {exists, exists, terminating, true},
		"its namespace is terminating": {terminating, exists, exists, true},
		"its owner is gone":            {exists, nil, owned, true},
		"its owner was created anew":   {exists, fields{"metadata.uid": "new"}, owned, true},
	} {
		p := emptyPlan()
		p.addPast(objects.Namespaces, "shop", exists).live = test.namespace.build("shop")
		p.addPast("deployments", "web", exists).live = test.owner.build("web")
		s := p.addPast(objects.Secrets, "password", exists)
		s.live = test.object.build("password")

		if got := p.isDoomed(s); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
