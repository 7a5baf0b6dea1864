package undelete

import "testing"

// The plan is for the object with the name root.
func TestDecide(t *testing.T) {
	complete := fields{"status.conditions": listOf(map[string]any{"type": "Complete", "status": "True"})}
	runsOnce := fields{"spec.restartPolicy": "Never"}

	for _, test := range []struct {
		dir, name string
		past      fields
		want      outcome
	}{
		{"deployments", "plain", fields{}, outcome{create, silent}},

		// A controller creates its objects again, but not their data.
		{"replicasets", "controlled", controlledBy("Deployment", "web"), outcome{leave, silent}},
		{"replicasets", "root", controlledBy("Deployment", "web"), outcome{create, silent}},
		{pods, "root", controlledBy("ReplicaSet", "web"), outcome{leave, silent}},
		{secrets, "of-an-operator", controlledBy("Database", "db"), outcome{create, silent}},
		{Claims, "ephemeral", controlledBy("Pod", "web"), outcome{leave, silent}},
		{endpoints, "selecting", fields{}, outcome{leave, silent}},
		{endpoints, "external", fields{}, outcome{create, silent}},
		{configMaps, "kube-root-ca.crt", fields{}, outcome{leave, silent}},
		{accounts, "default", fields{}, outcome{leave, silent}},
		{accounts, "default", fields{"automountServiceAccountToken": false}, outcome{create, withNote}},
		{"minions", "node", fields{}, outcome{skip, withNote}},

		// An earlier deletion stays, unless it concerns a volume.
		{configMaps, "terminating", terminating, outcome{skip, withNote}},
		{Claims, "terminating", terminating, outcome{create, withNote}},

		// No work is done twice.
		{jobs, "complete", complete, outcome{skip, withNote}},
		{jobs, "running", fields{}, outcome{create, withNote}},
		{jobs, "suspended", fields{"spec.suspend": true}, outcome{create, silent}},
		{pods, "root", fields{"status.phase": "Succeeded"}, outcome{skip, withNote}},
		{pods, "once", runsOnce, outcome{skip, withNote}},
		{pods, "root", runsOnce, outcome{create, silent}},
		{pods, "server", fields{}, outcome{create, silent}},

		// Some objects cannot return as they were.
		{secrets, "token", fields{"type": tokenType}, outcome{create, withNote}},
		{services, "balanced", fields{"spec.type": "LoadBalancer"}, outcome{create, withNote}},
	} {
		p := emptyPlan()
		p.addPast(services, "selecting", fields{"spec.selector.app": "web"})
		p.addPast(services, "external", fields{})
		s := p.addPast(test.dir, test.name, test.past)
		p.Root.ObjectID = ObjectID{Dir: test.dir, Namespace: s.Namespace, Name: "root"}

		s.Action, s.Note = p.decide(s)
		if got := outcomeOf(s); got != test.want {
			t.Errorf("%s with %v: %v, want %v", s.ObjectID, test.past, got, test.want)
		}
		if s.Dir == jobs && s.Action == create && s.fresh.Field("spec", "suspend") != true {
			t.Errorf("%s would run again", s.ObjectID)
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
		{secrets, fields{"data.a": "1"}, fields{"data.a": "1", "data.b": "2"}, silent},
		{secrets, fields{"data.a": "1"}, fields{"data.a": "2"}, withProblem},
		{secrets, fields{"metadata.labels.a": "1"}, fields{}, withNote},
		{"deployments", fields{"spec.paused": true}, fields{}, withNote},
		{accounts, fields{"automountServiceAccountToken": false}, fields{}, withProblem},
		{policies, fields{"spec.a": "1"}, fields{"spec.a": "1", "spec.ingress": "all"}, withProblem},
		{Volumes, fields{"spec.nfs.path": "/a"}, fields{"spec.nfs.path": "/b"}, withProblem},
	} {
		p := emptyPlan()
		s := p.addPast(test.dir, "old", test.past)
		s.live = test.live.build("new")

		p.keep(s)
		if got := outcomeOf(s); got != (outcome{exists, test.want}) {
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
		p.addPast(namespaces, "shop", exists).live = test.namespace.build("shop")
		p.addPast("deployments", "web", exists).live = test.owner.build("web")
		s := p.addPast(secrets, "password", exists)
		s.live = test.object.build("password")

		if got := p.isDoomed(s); got != test.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
