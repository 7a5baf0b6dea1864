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
func (s *readinessTrial) begin(ctx context.Context, o Options) {
	run := (&Restorer{Options: o}).begin(intent{ReplaceHealthy: o.Cluster})
	run.rehearsal, run.triesReadiness, s.planner = catalog.NewID(catalog.KindRun), true, run.planner
	defer run.spool.closeProbe()
	plan, err := s.newPlan(PlanRestore)
	if err != nil {
		s.skip(err.Error(), message.CheckConfig(), diagnosis.Subjects...)
		return
	}
	s.plan = &plan
	s.run(ctx)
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
	g          *groundwork
	skipped    []diagnosis.Subject
}

func (s *readinessTrial) run(ctx context.Context) {
	var unchosen error
	choose := func(g *groundwork) (src *databaseSource, _ error) {
		s.g = g
		src, unchosen = s.sources.chooseStored(ctx, g, "")
		return src, nil
	}
	var err error
	if s.Sandbox {
		err = s.gatherStored(ctx, choose)
	} else {
		var g *groundwork
		if g, err = s.gatherer.gather(ctx); err == nil {
			err = s.planSource(ctx, s.plan, g, choose) // its obstacles are in the plan and in the facts
		}
	}
	if s.canWait && s.g != nil && s.Now().Sub(s.g.captureRestarted) < baseBackupTime {
		s.isTooEarly = true
		return
	}
	if s.Sandbox {
		repeatInit := message.CheckConfig().OnlyIf("init has written this configuration").
			After("repeat init, which adds the members or names the obstacle")
		s.skip("no hosts are configured or in reach, so the members must be restored by a command on each", repeatInit,
			diagnosis.SubjectHosts, diagnosis.SubjectClients)
	}
	if s.g == nil { // such as during a restore
		s.skip(err.Error(), message.CheckConfig(), diagnosis.Subjects...)
		return
	}
	s.skipUnreachable()
	switch {
	case unchosen != nil:
		s.addDataError(unchosen)
	case s.g.src != nil:
		if err := s.tryDatabase(ctx); err != nil {
			s.addDataError(err)
		}
	default:
		s.skip("the state to restore is not decided", message.CheckConfig().After("follow the advice under data"),
			diagnosis.SubjectClients)
	}
	s.addMissingFiles()
	s.addDeletedFiles(ctx)
	s.addAutoTLS()
	s.addChecks()
	s.addHostNeeds()
}

// addMissingFiles adds the configured files that the backup lacks. That needs no key.
func (s *readinessTrial) addMissingFiles() {
	if s.g.src == nil || s.g.src.from.Manifest == nil || len(s.g.src.from.Manifest.MissingFiles) == 0 {
		return
	}
	m := s.g.src.from.Manifest
	backup := message.Run("backup", s.Cluster).After("let requorum read them, and encrypt the backups")
	s.add(diagnosis.SubjectData, message.Finding{Name: diagnosis.FilesCheck, Severity: message.Critical,
		What: fmt.Sprintf(
			"backup %s lacks %s, which new machines need", m.ID, strings.Join(m.MissingFiles, ", "))}.Offering(backup))
}

// gatherStored is planSource for a cluster without members.
func (s *readinessTrial) gatherStored(ctx context.Context, choose chooser) error {
	history, err := s.archive.loadStores(ctx)
	if err != nil {
		return err
	}
	g := &groundwork{history: history, o: &observation{}}
	g.facts = decide.Facts{Now: s.Now(), Stores: decide.Stores{Lines: history.Lines}}
	if g.src, _ = choose(g); g.src != nil { // the trial has its error
		s.gatherer.addSource(ctx, g)
		s.plan.Source = g.src.Source
	}
	return nil
}

// skip marks parts as not tried. Later findings about them are dropped.
func (s *readinessTrial) skip(why string, try message.Choice, subjects ...diagnosis.Subject) {
	for _, subject := range subjects {
		s.add(subject, message.Finding{Name: diagnosis.PlanCheck, Severity: message.UnknownSeverity, What: why}.Offering(try))
		s.skipped = append(s.skipped, subject)
	}
}

func (s *readinessTrial) add(subject diagnosis.Subject, f message.Finding) {
	if !slices.Contains(s.skipped, subject) {
		s.result.Add(subject, f)
	}
}

// skipUnreachable skips the hosts and the clients if this process is in no position to judge them.
func (s *readinessTrial) skipUnreachable() {
	o := s.g.o
	asRoot := message.CheckConfig().After("become the user who would restore, on a machine that reaches the members")
	answered := func(st etcd.MemberStatus) bool { return o.answered(st.Endpoint) }
	isRemote := func(m hostapi.Placed) bool { _, ok := o.states[m.Name]; return ok && m.Host != hostapi.HostLocal }
	if len(o.states) == 0 && !slices.ContainsFunc(o.statuses, answered) {
		s.skip("no member and no host answers this machine", asRoot, diagnosis.SubjectHosts, diagnosis.SubjectClients)
	}
	for _, m := range s.Members {
		problems := o.states[m.Name].Problems
		denied := slices.IndexFunc(problems, func(p hostapi.Problem) bool { return p.Check == hostapi.PermissionsCheck })
		switch err := o.errs[m.Name]; {
		case denied >= 0 && m.Host == hostapi.HostLocal:
			s.skip(m.Name+": "+problems[denied].Detail, asRoot, diagnosis.SubjectHosts)
		case errors.Is(err, fs.ErrPermission) && m.Host == hostapi.HostLocal,
			err != nil && !slices.ContainsFunc(s.Members, isRemote) && s.lacksLogin:
			s.skip(fmt.Sprintf("%s: %v", m.Name, err), asRoot, diagnosis.SubjectHosts)
		}
	}
}

// addDataError adds why the database could not be examined. The clients are found in it.
func (s *readinessTrial) addDataError(err error) {
	f := message.Finding{Name: diagnosis.DatabaseCheck, Severity: message.UnknownSeverity, What: err.Error(), Err: err}
	keysAreProven := !slices.ContainsFunc(s.result.Part(diagnosis.SubjectData).Findings,
		func(f message.Finding) bool {
			return f.Name == diagnosis.KeysCheck && f.Severity != message.OK
		})
	try := message.CheckConfig()
	switch {
	case len(s.g.history.Snaps) == 0 && s.g.history.Unlisted() == nil:
		f.What, try = "no backup was found", message.Run("backup", s.Cluster)
	case errors.Is(err, storage.ErrDenied), errors.Is(err, fs.ErrPermission):
		try = try.After("become a user who may read the backups and write to spool_dir")
	case errors.Is(err, archive.ErrCannotDecrypt) && !keysAreProven: // that check has the advice
		f.What = "it cannot be decrypted here"
	case s.g.history.Unlisted() == nil && !errors.Is(err, context.Canceled) && !errors.Is(err, context.DeadlineExceeded):
		f.Severity, try = message.Critical, message.Run("restore", s.Cluster).With(message.Switch("--plan"))
	}
	s.add(diagnosis.SubjectData, f.Offering(try))
	s.skip("the backup names the clients, and could not be read", try, diagnosis.SubjectClients)
}

// tryDatabase fetches the source, and makes the checks that need it.
func (s *readinessTrial) tryDatabase(ctx context.Context) (err error) {
	p, db, err := s.preparer.openInSpool(ctx, s.rehearsal, s.g.src)
	if err != nil {
		return err
	}
	defer func() {
		p.close()
		err = errors.Join(err, s.spool.remove(s.rehearsal))
	}()
	s.plan.Source.Revision, s.g.facts.Source.Revision = db.State.Revision, db.State.Revision
	stored, err := s.tryStoredKeys(ctx, s.g, p.path, db.State)
	if err != nil {
		return err
	}
	stored.hasFiles = stored.hasFiles || len(s.g.src.from.Manifest.MissingFiles) > 0
	s.addStoredKeys(stored)
	if s.Sandbox {
		s.plan.Checks = append(s.plan.Checks, checkFile(db.State)...)
		s.plan.Checks = append(s.plan.Checks, s.checkLogin(p, db.State))
		return nil
	}
	found, err := s.checkDatabase(ctx, s.plan, s.g, p, db.State)
	if err != nil {
		return err
	}
	s.addRefusals(diagnosis.SubjectHosts, diagnosis.ControlPlaneCheck, found.unfit)
	s.addRefusals(diagnosis.SubjectClients, "agents", found.keys.Refusals)
	for _, r := range s.roster.refuseUnheld(s.plan, p.index) { // no setting avoids these, so they fail nothing
		s.add(diagnosis.SubjectClients, message.Finding{Name: "PostgreSQL", Severity: message.Warning,
			What: fmt.Sprintf("if etcd's disks are lost, a restore stops and asks: %s (%s)", r.What, r.Flag)})
	}
	s.addAgents(p)
	return nil
}

// addStoredKeys adds whether the files of the backup decrypt the objects of Kubernetes. Without any files, their key
// is kept elsewhere on purpose.
func (s *readinessTrial) addStoredKeys(k storedKeys) {
	const key = "the encryption configuration of Kubernetes, without which no Secret can be read"
	if k.isKubernetes && !k.hasFiles {
		s.result.Need("the CA and the service-account key of Kubernetes, because the backups have no files")
	}
	for _, c := range k.checks {
		switch {
		case k.trial.Failure != "" && k.hasFiles:
			c.Severity = message.Critical
			s.result.Need(key)
		case k.trial.Failure != "":
			s.result.Need(key)
		case k.trial.KMS > 0:
			s.result.Need("the KMS plugin of Kubernetes, with access to its key")
		}
		s.plan.Checks = append(s.plan.Checks, c)
	}
}

func (s *readinessTrial) addRefusals(subject diagnosis.Subject, check message.Code, refusals []agents.Refusal) {
	for _, r := range refusals {
		found := message.Finding{Name: check, Severity: message.Critical,
			What: fmt.Sprintf("a restore would stop and ask: %s; %s (%s)", r.What, r.Risk, r.Flag)}
		if r.Configurable {
			found = found.Offering(message.Run("config update", s.Cluster).Noting("adds the agents that it finds"))
		}
		s.add(subject, found)
	}
}

// addAgents adds what the real programs have answered, and how they could be hardened.
func (s *readinessTrial) addAgents(p *preparedFile) {
	correct := message.CheckConfig().After("start what does not answer, or correct its address under agents")
	isAnyAsked, isAnyElector := false, false
	for _, c := range s.roster.agentsOf(s.plan) {
		gate := s.plan.Gate[c.Name]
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
		s.add(diagnosis.SubjectClients, f)
		for _, note := range answer.Hardening {
			s.add(diagnosis.SubjectClients, message.Finding{Name: message.Code(c.Name), Severity: message.Warning,
				What: note})
		}
		isAnyAsked = true
	}
	if !isAnyAsked {
		s.add(diagnosis.SubjectClients, message.Finding{Name: diagnosis.AgentsCheck,
			Severity: message.Warning,
			What:     "only a real restore shows whether applications reconnect"})
	}
	if isAnyElector {
		s.noteEmptyStarts()
	}
}

// noteEmptyStarts notes members that would found an empty cluster after the loss of their data. Agents that elect a
// primary then do so before any restore can hold them.
func (s *readinessTrial) noteEmptyStarts() {
	for _, m := range s.Members {
		f := s.g.o.states[m.Name].Flags
		if f != nil && (f.InitialState == "new" || f.InitialState == "" && f.Complete) {
			s.add(diagnosis.SubjectHosts, message.Finding{Name: hostapi.FlagsCheck, Subject: m.Name,
				Severity: message.Warning,
				What: "if the data dirs are lost, etcd starts empty, and a replica that lags can become the primary. Set " +
					"initial-cluster-state: existing, or ETCD_INITIAL_CLUSTER_STATE=existing, in " + placeOfSettings(m.Service, f)})
		}
	}
}

// addAutoTLS adds the members that no client would trust after the loss of their data dirs.
func (s *readinessTrial) addAutoTLS() {
	for _, m := range s.Members {
		if f := s.g.o.states[m.Name].Flags; f != nil && f.AutoTLS && strings.HasPrefix(m.ClientURL, "https:") {
			found := message.Finding{Name: hostapi.TLSFilesCheck, Subject: m.Name, Severity: message.Critical,
				What: "with --auto-tls, etcd makes a new certificate on a new disk, which requorum would not trust"}
			s.add(diagnosis.SubjectHosts, found.Offering(message.CheckConfig().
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
func (s *readinessTrial) addChecks() {
	for _, c := range s.plan.Checks {
		if c.Name == primaryCheck { // it is no obstacle, and addAgents has the advice
			continue
		}
		subject := diagnosis.SubjectData
		if c.Subject != "" || c.Name == VersionCheck {
			subject = diagnosis.SubjectHosts
		}
		s.add(subject, s.judgeAhead(c))
	}
	for _, f := range decide.Foresee(s.g.facts, s.requestFor(decide.Restore)) {
		switch {
		case f.Name == decide.RuleUnfenced, s.isAboutSignatures(f): // other checks have what is in the way
		case f.Name == decide.RuleUnseenStore: // such as one that was just added
			f.Severity = message.UnknownSeverity
			s.add(diagnosis.SubjectData, f)
		case f.Name != decide.RuleUnreadVoter:
			s.add(diagnosis.SubjectData, f)
		case !s.hasFailed(diagnosis.SubjectHosts, diagnosis.MembersCheck): // else it repeats that check
			s.add(diagnosis.SubjectHosts, f)
		}
	}
}

// judgeAhead returns a check of the plan with the severity and the advice that apply while the cluster still runs.
func (s *readinessTrial) judgeAhead(c message.Finding) message.Finding {
	isUnknown, hasFailed := c.Severity == message.UnknownSeverity, c.Severity == message.Critical
	update, again := message.Run("config update", s.Cluster), message.CheckConfig()
	switch {
	case c.Name == hostapi.ProgramCheck: // a restore only warns of another version, which may be meant then
		c.Severity = message.Critical
		c.Advise(update.OnlyIf("init has written that command, and etcd runs"), again.After("correct it by hand"))
	case c.Name == decide.BootCheck: // the restore works, and the next power failure undoes it
		c.Severity = message.Critical
	case isUnknown && c.Name == hostapi.FlagsCheck && !s.isInPod(c.Subject):
		c.Advise(again.After("let etcd run there, and let requorum read its files"))
	case isUnknown && c.Name == controlPlaneCheck && c.Subject != "" && len(s.APIServers) > 0:
		c.Advise(again.After("repair that"), update.OnlyIf("the machines of the control plane have changed"))
	case isUnknown: // no setting would let it be tried
		c.Severity = message.Warning
	case hasFailed && c.Name == hostCheck:
		c.Advise(again.After("repair that"))
	case hasFailed && c.Name == diagnosis.LoginCheck:
		backup := message.Run("backup", s.Cluster).OnlyIf("the user or the password has changed since the backup")
		backup.Then = &again
		c.Advise(backup)
	}
	return c
}

// isInPod reports whether the settings of a member are those of a StatefulSet, so that there is nothing to compare.
func (s *readinessTrial) isInPod(member string) bool {
	return slices.ContainsFunc(s.Members, func(m hostapi.Placed) bool {
		return m.Name == member && m.ServiceProperties().HasPodTemplate
	})
}

// isAboutSignatures reports whether an objection repeats a failed check of the signatures.
func (s *readinessTrial) isAboutSignatures(f message.Finding) bool {
	return (f.Name == decide.RuleUnsigned || f.Name == decide.RuleBrokenChanges) &&
		s.hasFailed(diagnosis.SubjectData, diagnosis.SignaturesCheck)
}

func (s *readinessTrial) hasFailed(subject diagnosis.Subject, check message.Code) bool {
	return slices.ContainsFunc(s.result.Part(subject).In(message.Critical),
		func(f message.Finding) bool {
			return f.Name == check
		})
}

// addHostNeeds adds the TLS files of the members that the source does not contain.
func (s *readinessTrial) addHostNeeds() {
	lacking := map[string]bool{}
	for _, state := range s.g.o.states {
		if state.Flags != nil {
			for _, path := range state.Flags.TLSFiles {
				lacking[path] = true
			}
		}
	}
	if src := s.g.src; src != nil && src.from.Manifest != nil {
		for _, path := range src.from.Manifest.Files {
			delete(lacking, path)
		}
	}
	if len(lacking) > 0 {
		s.result.Need("etcd's own TLS files, or new ones: " + strings.Join(slices.Sorted(maps.Keys(lacking)), ", "))
	}
}
