package repair

import "slices"

// RebuildFacts are what was seen of the machines, without any conclusion.
type RebuildFacts struct {
	Machines []Machine // of the members that are not given up
	Scopes   []PatroniScope

	HasFiles     bool // the backups have files of the machines
	LacksSecrets bool // this machine lacks a file for the login to etcd
	HasBegun     bool // an earlier call has found all machines new, and has begun to rebuild them
}

// A Machine is that of one member.
type Machine struct {
	Member string
	// Unreached is why its host could not be inspected, or "". Then only Answers and ServesNoKeys are known.
	Unreached string

	Answers      bool // something listens at the client URL
	ServesNoKeys bool // an etcd there reports that no key was ever written

	Runs       bool // etcd runs on the host
	Disk       DataDirState
	HasOpenRun bool // a restore is unfinished there

	Uninstalled string // why etcd cannot be started there, or ""
	IsStacked   bool   // kubeadm runs etcd beside a control plane
	HasUnit     bool   // systemd runs etcd

	// Name and PeerURLs are those in the settings of the installed etcd. They are empty if that is unknown.
	Name     string
	PeerURLs []string
}

// A DataDirState is what the data dir of a member has.
type DataDirState int

// The states of a disk.
const (
	MayHaveKeys DataDirState = iota // it has some, or cannot be read
	NoKeys                          // no key was ever written
	NoData                          // there is no database
)

// mayHaveKeys reports whether data was seen, or an etcd that could not be examined.
func (m Machine) mayHaveKeys() bool {
	switch {
	case m.Unreached != "":
		return m.Answers && !m.ServesNoKeys
	case !m.Runs: // then an etcd that answers is on another machine
		return m.Disk == MayHaveKeys || m.Answers
	case m.ServesNoKeys, m.Disk == NoKeys:
		return false
	}
	return m.Disk == MayHaveKeys || m.Answers // etcd still serves when its files are deleted
}

// A PatroniScope is a Patroni cluster. A node that waits for its first contact with etcd does not answer.
type PatroniScope struct {
	Name             string
	Nodes, Answering int
	IsProvenDataless bool // the machines of all nodes were read, and have no data of PostgreSQL
}

// A Task is what a person must do before the command can continue.
type Task string

// The tasks.
const (
	AllowLogin      Task = "allow_login"
	InstallEtcd     Task = "install_etcd"
	ProvideSecrets  Task = "provide_secrets"
	RestorePostgres Task = "restore_postgresql"
	StartPatroni    Task = "start_patroni"
)

// A RebuildStep is one thing that a rebuild does before the ordinary repair.
type RebuildStep string

// The steps, in their order.
const (
	WriteFiles  RebuildStep = "write_files"
	RunKubeadm  RebuildStep = "run_kubeadm"
	RestoreEtcd RebuildStep = "restore"
)

// A RebuildPlan has a task, or steps, or neither. Then some machine is not new, and the ordinary repair knows the
// remedy.
type RebuildPlan struct {
	Task     Task
	Subjects []string // the members or scopes of the task

	Steps    []RebuildStep
	Resumes  bool     // the restore has begun already
	SetAside []string // the members whose empty etcd runs
	GivenUp  []string // the scopes in which rows may have been lost with the old machines

	// IsRestoreConfirmedAhead means that the confirmation of the earlier steps covers the restore, whose own plan
	// needs them. It never does while a node of Patroni runs, because that plan can warn of a rewind.
	IsRestoreConfirmedAhead bool
}

// PlanRebuild returns what comes next.
func PlanRebuild(f RebuildFacts) RebuildPlan {
	hasOpenRun := len(f.membersWith(func(m Machine) bool { return m.HasOpenRun })) > 0
	unreached := f.membersWith(func(m Machine) bool { return m.Unreached != "" })
	if hasOpenRun && f.HasBegun && len(unreached) == 0 {
		return f.planResumption()
	}

	if hasOpenRun || !f.AreAllNew() {
		if f.LacksSecrets {
			return RebuildPlan{Task: ProvideSecrets}
		}
		return RebuildPlan{}
	}

	uninstalled := f.membersWith(func(m Machine) bool { return m.Uninstalled != "" && !m.IsStacked })
	dataless := f.scopesWith(func(s PatroniScope) bool { return s.IsProvenDataless && s.Answering == 0 })
	switch {
	case len(unreached) > 0:
		return RebuildPlan{Task: AllowLogin, Subjects: unreached}
	case len(uninstalled) > 0:
		return RebuildPlan{Task: InstallEtcd, Subjects: uninstalled}
	case f.LacksSecrets && !f.HasFiles:
		return RebuildPlan{Task: ProvideSecrets}
	case len(dataless) > 0:
		return RebuildPlan{Task: RestorePostgres, Subjects: dataless}
	}
	return f.planSteps()
}

// AreAllNew reports whether no machine shows a sign of the old cluster's data.
func (f RebuildFacts) AreAllNew() bool {
	return len(f.Machines) > 0 && !slices.ContainsFunc(f.Machines, Machine.mayHaveKeys)
}

func (f RebuildFacts) planSteps() (p RebuildPlan) {
	if f.HasFiles {
		p.Steps = append(p.Steps, WriteFiles)
	}

	// Without the old certificates, kubeadm would create another cluster.
	if f.HasFiles && len(f.Stacked()) > 0 {
		p.Steps = append(p.Steps, RunKubeadm)
	}

	running := f.scopesWith(func(s PatroniScope) bool { return s.Answering > 0 })
	p.IsRestoreConfirmedAhead = len(p.Steps) > 0 && len(running) == 0

	p.Steps = append(p.Steps, RestoreEtcd)
	p.SetAside = f.membersWith(func(m Machine) bool { return m.Runs && m.Answers })
	p.GivenUp = f.scopesWith(func(s PatroniScope) bool { return s.Nodes == 0 || s.Answering < s.Nodes })
	return p
}

// planResumption continues the restore. Its scopes are those of new machines, even if their nodes answer by now.
func (f RebuildFacts) planResumption() RebuildPlan {
	// To give up a scope without any node would end its hold, and leave it without a primary.
	isOpen := len(f.membersWith(func(m Machine) bool { return m.Answers && !m.ServesNoKeys })) == len(f.Machines)
	silent := f.scopesWith(func(s PatroniScope) bool { return s.Nodes > 0 && s.Answering == 0 })
	if isOpen && len(silent) > 0 {
		return RebuildPlan{Task: StartPatroni, Subjects: silent}
	}

	return RebuildPlan{Steps: []RebuildStep{RestoreEtcd}, Resumes: true,
		SetAside: f.membersWith(func(m Machine) bool { return m.Runs && m.ServesNoKeys }),
		GivenUp:  f.scopesWith(func(PatroniScope) bool { return true })}
}

// Stacked returns the members that kubeadm runs.
func (f RebuildFacts) Stacked() []string {
	return f.membersWith(func(m Machine) bool { return m.IsStacked })
}

func (f RebuildFacts) membersWith(matches func(Machine) bool) (names []string) {
	for _, m := range f.Machines {
		if matches(m) {
			names = append(names, m.Member)
		}
	}
	return names
}

func (f RebuildFacts) scopesWith(matches func(PatroniScope) bool) (names []string) {
	for _, s := range f.Scopes {
		if matches(s) {
			names = append(names, s.Name)
		}
	}
	return names
}
