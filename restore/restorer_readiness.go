package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// TryReadiness adds to r what the planner finds if it restores the newest stored state, as if the cluster were lost.
// Unlike a plan, it continues after a failed check. It changes nothing but the spool. Without members it tries only the
// data.
//
// lacksLogin reports that this process is not meant to log in to the hosts, as that of a service.
//
// TryReadiness is for requorum's own commands.
func TryReadiness(ctx context.Context, o Options, lacksLogin bool, r *diagnosis.Readiness) {
	o.setDefaults()
	o.Members, o.Sandbox = limitHosts(o.Members), len(o.Members) == 0
	o.APIServers = limitHosts(o.APIServers)
	for begun := time.Now(); ; {
		s := &readinessTrial{result: r, lacksLogin: lacksLogin, canWait: time.Since(begun) < baseBackupTime &&
			ctx.Err() == nil}
		if s.begin(ctx, o); !s.isTooEarly {
			return
		}
		_ = timeout.Sleep(ctx, time.Second) // the next trial reports why the context has ended
	}
}

// baseBackupTime is how long a trial waits for the backup that the service takes when capture begins again, as it
// does after each restore. Until then, the new changes continue no backup.
const baseBackupTime = 30 * time.Second

// begin runs the trial with a new planner.
func (t *readinessTrial) begin(ctx context.Context, o Options) {
	run := (&Restorer{Options: o}).begin(intent{ReplaceHealthy: o.Cluster})
	run.rehearsal, run.triesReadiness, t.planner = catalog.NewID(catalog.KindRun), true, run.planner
	defer run.spool.closeProbe()
	plan, err := t.newPlan(PlanRestore)
	if err != nil {
		t.skip(err.Error(), message.CheckConfig(), diagnosis.Subjects...)
		return
	}
	t.plan = &plan
	t.run(ctx)
}

// A readinessTrial sorts the checks and refusals of the planner into the parts of readiness. It has no checks of its
// own.
type readinessTrial struct {
	*planner
	result     *diagnosis.Readiness
	lacksLogin bool
	canWait    bool

	isTooEarly bool // it has added nothing to the result, and must be repeated
	plan       *Plan
	g          *planInputs
	skipped    []diagnosis.Subject
}

func (t *readinessTrial) run(ctx context.Context) {
	var unchosen error
	choose := func(g *planInputs) (src *databaseSource, _ error) {
		t.g = g
		src, unchosen = t.sources.chooseStored(ctx, g, "")
		return src, nil
	}
	var err error
	if t.Sandbox {
		err = t.gatherStored(ctx, choose)
	} else {
		var g *planInputs
		if g, err = t.gatherer.gather(ctx); err == nil {
			err = t.planSource(ctx, t.plan, g, choose) // its obstacles are in the plan and in the facts
		}
	}
	if t.canWait && t.g != nil && t.Now().Sub(t.g.captureRestarted) < baseBackupTime {
		t.isTooEarly = true
		return
	}
	if t.Sandbox {
		repeatInit := message.CheckConfig().OnlyIf("init has written this configuration").
			After("repeat init, which adds the members or names the obstacle")
		t.skip("no hosts are configured or in reach, so the members must be restored by a command on each", repeatInit,
			diagnosis.SubjectHosts, diagnosis.SubjectClients)
	}
	if t.g == nil { // such as during a restore
		t.skip(err.Error(), message.CheckConfig(), diagnosis.Subjects...)
		return
	}
	t.skipUnreachable()
	switch {
	case unchosen != nil:
		t.addDataError(unchosen)
	case t.g.src != nil:
		if err := t.tryDatabase(ctx); err != nil {
			t.addDataError(err)
		}
	default:
		t.skip("the state to restore is not decided", message.CheckConfig().After("follow the advice under data"),
			diagnosis.SubjectClients)
	}
	t.addMissingFiles()
	t.addDeletedFiles(ctx)
	t.addAutoTLS()
	t.addChecks()
	t.addHostNeeds()
}

// addMissingFiles adds the configured files that the backup lacks. That needs no key.
func (t *readinessTrial) addMissingFiles() {
	if t.g.src == nil || t.g.src.from.Manifest == nil || len(t.g.src.from.Manifest.MissingFiles) == 0 {
		return
	}
	m := t.g.src.from.Manifest
	backup := message.Run("backup", t.Cluster).After("let requorum read them, and encrypt the backups")
	t.add(diagnosis.SubjectData, message.Finding{Name: diagnosis.FilesCheck, Severity: message.Critical,
		What: fmt.Sprintf(
			"backup %s lacks %s, which new machines need", m.ID, strings.Join(m.MissingFiles, ", "))}.Offering(backup))
}

// gatherStored is planSource for a cluster without members.
func (t *readinessTrial) gatherStored(ctx context.Context, choose chooser) error {
	history, err := t.archive.loadStores(ctx)
	if err != nil {
		return err
	}
	g := &planInputs{history: history, o: &observation{}}
	g.facts = decide.Facts{Now: t.Now(), Stores: decide.Stores{Lines: history.Lines}}
	if g.src, _ = choose(g); g.src != nil { // the trial has its error
		t.gatherer.addSource(ctx, g)
		t.plan.Source = g.src.Source
	}
	return nil
}

// skip marks parts as not tried. Later findings about them are dropped.
func (t *readinessTrial) skip(why string, try message.Choice, subjects ...diagnosis.Subject) {
	for _, subject := range subjects {
		t.add(subject, message.Finding{Name: diagnosis.PlanCheck, Severity: message.UnknownSeverity, What: why}.Offering(try))
		t.skipped = append(t.skipped, subject)
	}
}

func (t *readinessTrial) add(subject diagnosis.Subject, f message.Finding) {
	if !slices.Contains(t.skipped, subject) {
		t.result.Add(subject, f)
	}
}

// skipUnreachable skips the hosts and the clients if this process is in no position to judge them.
func (t *readinessTrial) skipUnreachable() {
	o := t.g.o
	asRoot := message.CheckConfig().After("become the user who would restore, on a machine that reaches the members")
	answered := func(st etcd.MemberStatus) bool { return o.answered(st.Endpoint) }
	isRemote := func(m hostapi.Placed) bool { _, ok := o.states[m.Name]; return ok && m.Host != hostapi.HostLocal }
	if len(o.states) == 0 && !slices.ContainsFunc(o.statuses, answered) {
		t.skip("no member and no host answers this machine", asRoot, diagnosis.SubjectHosts, diagnosis.SubjectClients)
	}
	for _, m := range t.Members {
		problems := o.states[m.Name].Problems
		denied := slices.IndexFunc(problems, func(p hostapi.Problem) bool { return p.Check == hostapi.PermissionsCheck })
		switch err := o.errs[m.Name]; {
		case denied >= 0 && m.Host == hostapi.HostLocal:
			t.skip(m.Name+": "+problems[denied].Detail, asRoot, diagnosis.SubjectHosts)
		case errors.Is(err, fs.ErrPermission) && m.Host == hostapi.HostLocal,
			err != nil && !slices.ContainsFunc(t.Members, isRemote) && t.lacksLogin:
			t.skip(fmt.Sprintf("%s: %v", m.Name, err), asRoot, diagnosis.SubjectHosts)
		}
	}
}

// addDataError adds why the database could not be examined. The clients are found in it.
func (t *readinessTrial) addDataError(err error) {
	f := message.Finding{Name: diagnosis.DatabaseCheck, Severity: message.UnknownSeverity, What: err.Error(), Err: err}
	keysAreProven := !slices.ContainsFunc(t.result.Part(diagnosis.SubjectData).Findings,
		func(f message.Finding) bool {
			return f.Name == diagnosis.KeysCheck && f.Severity != message.OK
		})
	try := message.CheckConfig()
	switch {
	case len(t.g.history.Snaps) == 0 && t.g.history.Unlisted() == nil:
		f.What, try = "no backup was found", message.Run("backup", t.Cluster)
	case errors.Is(err, storage.ErrDenied), errors.Is(err, fs.ErrPermission):
		try = try.After("become a user who may read the backups and write to spool_dir")
	case errors.Is(err, archive.ErrCannotDecrypt) && !keysAreProven: // that check has the advice
		f.What = "it cannot be decrypted here"
	case t.g.history.Unlisted() == nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
		f.Severity, try = message.Critical, message.Run("restore", t.Cluster).With(message.Switch("--plan"))
	}
	t.add(diagnosis.SubjectData, f.Offering(try))
	t.skip("the backup names the clients, and could not be read", try, diagnosis.SubjectClients)
}

// tryDatabase fetches the source, and makes the checks that need it.
func (t *readinessTrial) tryDatabase(ctx context.Context) (err error) {
	p, db, err := t.preparer.openInSpool(ctx, t.rehearsal, t.g.src)
	if err != nil {
		return err
	}
	defer func() {
		p.close()
		err = errors.Join(err, t.spool.remove(t.rehearsal))
	}()
	t.plan.Source.Revision, t.g.facts.Source.Revision = db.State.Revision, db.State.Revision
	stored, err := t.tryStoredKeys(ctx, t.g, p.path, db.State)
	if err != nil {
		return err
	}
	stored.hasFiles = stored.hasFiles || len(t.g.src.from.Manifest.MissingFiles) > 0
	t.addStoredKeys(stored)
	if t.Sandbox {
		t.plan.Checks = append(t.plan.Checks, checkFile(db.State)...)
		t.plan.Checks = append(t.plan.Checks, t.checkLogin(p, db.State))
		return nil
	}
	found, err := t.checkDatabase(ctx, t.plan, t.g, p, db.State)
	if err != nil {
		return err
	}
	t.addRefusals(diagnosis.SubjectHosts, diagnosis.ControlPlaneCheck, found.unfit)
	t.addRefusals(diagnosis.SubjectClients, "agents", found.keys.Refusals)
	for _, r := range t.agentSet.refuseUnheld(t.plan, p.index) { // no setting avoids these, so they fail nothing
		t.add(diagnosis.SubjectClients, message.Finding{Name: "PostgreSQL", Severity: message.Warning,
			What: fmt.Sprintf("if etcd's disks are lost, a restore stops and asks: %s (%s)", r.What, r.Flag)})
	}
	t.addAgents(p)
	return nil
}

// addStoredKeys adds whether the files of the backup decrypt the objects of Kubernetes. Without any files, their key
// is kept elsewhere on purpose.
func (t *readinessTrial) addStoredKeys(k storedKeys) {
	const key = "the encryption configuration of Kubernetes, without which no Secret can be read"
	if k.isKubernetes && !k.hasFiles {
		t.result.Need("the CA and the service-account key of Kubernetes, because the backups have no files")
	}
	for _, c := range k.checks {
		switch {
		case k.trial.Failure != "" && k.hasFiles:
			c.Severity = message.Critical
			t.result.Need(key)
		case k.trial.Failure != "":
			t.result.Need(key)
		case k.trial.KMS > 0:
			t.result.Need("the KMS plugin of Kubernetes, with access to its key")
		}
		t.plan.Checks = append(t.plan.Checks, c)
	}
}

func (t *readinessTrial) addRefusals(subject diagnosis.Subject, check message.Code, refusals []agents.Refusal) {
	for _, r := range refusals {
		found := message.Finding{Name: check, Severity: message.Critical,
			What: fmt.Sprintf("a restore would stop and ask: %s; %s (%s)", r.What, r.Risk, r.Flag)}
		if r.Configurable {
			found = found.Offering(message.Run("config update", t.Cluster).Noting("adds the agents that it finds"))
		}
		t.add(subject, found)
	}
}

// addAgents adds what the real programs have answered, and how they could be hardened.
func (t *readinessTrial) addAgents(p *preparedFile) {
	correct := message.CheckConfig().After("start what does not answer, or correct its address under agents")
	isAnyAsked, isAnyElector := false, false
	for _, c := range t.agentSet.agentsOf(t.plan) {
		gate := t.plan.Gate[c.Name]
		answer := agents.RoleReport{Asked: true, HasLeader: true}
		if e, ok := c.Agent.(elector); ok {
			answer, isAnyElector = e.Readiness(gate, p.index), true
		} else if len(gate.Missing) == 0 { // only a restore shows whether such a client comes back
			continue
		}
		f := message.Finding{Name: message.Code(c.Name), Severity: message.OK,
			What: cmp.Or(gate.Detail, "no answer from "+strings.Join(gate.Missing, ", "))}
		switch {
		case answer.Unused && !answer.Asked:
			f.Severity = message.Warning
		case !answer.Asked:
			f.Severity, f.What = message.UnknownSeverity, "the backup has the address of no node"
			f = f.Offering(message.CheckConfig().After("add rest to this agent"))
		case len(gate.Missing) > 0 || !answer.HasLeader:
			f.Severity = message.Critical
			f = f.Offering(correct)
		}
		t.add(diagnosis.SubjectClients, f)
		for _, note := range answer.Hardening {
			t.add(diagnosis.SubjectClients, message.Finding{Name: message.Code(c.Name), Severity: message.Warning,
				What: note})
		}
		isAnyAsked = true
	}
	if !isAnyAsked {
		t.add(diagnosis.SubjectClients, message.Finding{Name: diagnosis.AgentsCheck,
			Severity: message.Warning,
			What:     "only a real restore shows whether applications reconnect"})
	}
	if isAnyElector {
		t.noteEmptyStarts()
	}
}

// noteEmptyStarts notes members that would found an empty cluster after the loss of their data. Agents that elect a
// primary then do so before any restore can hold them.
func (t *readinessTrial) noteEmptyStarts() {
	for _, m := range t.Members {
		f := t.g.o.states[m.Name].Flags
		if f != nil && (f.InitialState == "new" || f.InitialState == "" && f.Complete) {
			t.add(diagnosis.SubjectHosts, message.Finding{Name: hostapi.FlagsCheck, Subject: m.Name,
				Severity: message.Warning,
				What: "if the data dirs are lost, etcd starts empty, and a replica that lags can become the primary. Set " +
					"initial-cluster-state: existing, or ETCD_INITIAL_CLUSTER_STATE=existing, in " + placeOfSettings(m.Service, f)})
		}
	}
}

// addAutoTLS adds the members that no client would trust after the loss of their data dirs.
func (t *readinessTrial) addAutoTLS() {
	for _, m := range t.Members {
		if f := t.g.o.states[m.Name].Flags; f != nil && f.AutoTLS && strings.HasPrefix(m.ClientURL, "https:") {
			found := message.Finding{Name: hostapi.TLSFilesCheck, Subject: m.Name, Severity: message.Critical,
				What: "with --auto-tls, etcd makes a new certificate on a new disk, which requorum would not trust"}
			t.add(diagnosis.SubjectHosts, found.Offering(message.CheckConfig().
				After("set cert-file and key-file outside of the data dir, in "+placeOfSettings(m.Service, f))))
		}
	}
}

// placeOfSettings returns where a person changes the settings of a member's etcd.
func placeOfSettings(service hostapi.Service, f *hostapi.Flags) string {
	if f.File != "" {
		return f.File
	}

	switch service.Kind() {
	case hostapi.ServiceStaticPod:
		return service.StaticPod
	case hostapi.ServiceDocker:
		return "the Compose file or the command that creates container " + service.Docker
	case hostapi.ServiceSystemd:
		return "the files that `" + message.QuoteCommand("systemctl", "cat", service.Systemd) + "` names"
	case hostapi.ServiceCommands:
		return "its start command"
	}
	return "the settings of " + f.From
}

// addChecks adds the checks of the plan, and the objections of the rules.
func (t *readinessTrial) addChecks() {
	for _, c := range t.plan.Checks {
		if c.Name == primaryCheck { // it is no obstacle, and addAgents has the advice
			continue
		}
		subject := diagnosis.SubjectData
		if c.Subject != "" || c.Name == VersionCheck {
			subject = diagnosis.SubjectHosts
		}
		t.add(subject, t.judgeAhead(c))
	}
	for _, f := range decide.Foresee(t.g.facts, t.requestFor(decide.Restore)) {
		switch {
		case f.Name == decide.RuleUnfenced, t.isAboutSignatures(f): // other checks have what is in the way
		case f.Name == decide.RuleUnseenStore: // such as one that was just added
			f.Severity = message.UnknownSeverity
			t.add(diagnosis.SubjectData, f)
		case f.Name != decide.RuleUnreadVoter:
			t.add(diagnosis.SubjectData, f)
		case !t.hasFailed(diagnosis.SubjectHosts, diagnosis.MembersCheck): // else it repeats that check
			t.add(diagnosis.SubjectHosts, f)
		}
	}
}

// judgeAhead returns a check of the plan with the severity and the advice that apply while the cluster still runs.
func (t *readinessTrial) judgeAhead(c message.Finding) message.Finding {
	isUnknown, hasFailed := c.Severity == message.UnknownSeverity, c.Severity == message.Critical
	update, again := message.Run("config update", t.Cluster), message.CheckConfig()
	switch {
	case c.Name == hostapi.ProgramCheck: // a restore only warns of another version, which may be meant then
		c.Severity = message.Critical
		c.Advise(update.OnlyIf("init has written that command, and etcd runs"), again.After("correct it by hand"))
	case c.Name == decide.BootCheck: // the restore works, and the next power failure undoes it
		c.Severity = message.Critical
	case isUnknown && c.Name == hostapi.FlagsCheck && !t.isInPod(c.Subject):
		c.Advise(again.After("let etcd run there, and let requorum read its files"))
	case isUnknown && c.Name == controlPlaneCheck && c.Subject != "" && len(t.APIServers) > 0:
		c.Advise(again.After("repair that"), update.OnlyIf("the machines of the control plane have changed"))
	case isUnknown: // no setting would let it be tried
		c.Severity = message.Warning
	case hasFailed && c.Name == hostCheck:
		c.Advise(again.After("repair that"))
	case hasFailed && c.Name == diagnosis.LoginCheck:
		backup := message.Run("backup", t.Cluster).OnlyIf("the user or the password has changed since the backup")
		backup.Then = &again
		c.Advise(backup)
	}
	return c
}

// isInPod reports whether the settings of a member are those of a StatefulSet, so that there is nothing to compare.
func (t *readinessTrial) isInPod(member string) bool {
	return slices.ContainsFunc(t.Members, func(m hostapi.Placed) bool {
		return m.Name == member && m.ServiceProperties().HasPodTemplate
	})
}

// isAboutSignatures reports whether an objection repeats a failed check of the signatures.
func (t *readinessTrial) isAboutSignatures(f message.Finding) bool {
	return (f.Name == decide.RuleUnsigned || f.Name == decide.RuleBrokenChanges) &&
		t.hasFailed(diagnosis.SubjectData, diagnosis.SignaturesCheck)
}

func (t *readinessTrial) hasFailed(subject diagnosis.Subject, check message.Code) bool {
	return slices.ContainsFunc(t.result.Part(subject).In(message.Critical),
		func(f message.Finding) bool {
			return f.Name == check
		})
}

// addHostNeeds adds the TLS files of the members that the source does not contain.
func (t *readinessTrial) addHostNeeds() {
	lacking := map[string]bool{}
	for _, state := range t.g.o.states {
		if state.Flags != nil {
			for _, path := range state.Flags.TLSFiles {
				lacking[path] = true
			}
		}
	}
	if src := t.g.src; src != nil && src.from.Manifest != nil {
		for _, path := range src.from.Manifest.Files {
			delete(lacking, path)
		}
	}
	if len(lacking) > 0 {
		t.result.Need("etcd's own TLS files, or new ones: " + strings.Join(slices.Sorted(maps.Keys(lacking)), ", "))
	}
}
