package diagnosis

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// The checks that need neither a login on a host nor the database.
const (
	MembersCheck    message.Code = "members"
	KeysCheck       message.Code = "keys"
	SignaturesCheck message.Code = "signatures"
)

var glanceChecks = []message.Code{MembersCheck, KeysCheck, SignaturesCheck}

// A ReadinessProbe has what these checks need.
type ReadinessProbe struct {
	Repository *repository.Repository
	History    *history.History // just loaded from Repository
	Configured []history.Member // empty for a cluster that is only backed up
	Listed     []etcd.Member    // by the running cluster; empty if unknown
	// Discovered are the endpoints at which the cluster serves, if none of them is configured.
	Discovered []string
}

// AddTo adds all findings to the result of a new attempt.
func (g ReadinessProbe) AddTo(ctx context.Context, r *Readiness) {
	kept := slices.DeleteFunc(slices.Clone(g.History.Snaps), func(b catalog.Snapshot) bool {
		return b.Failed() || !b.DeleteAt.IsZero()
	})
	r.Add(SubjectData, g.checkKeys(ctx, r.Cluster, kept)...)
	r.Add(SubjectData, g.checkSignatures(ctx, r.Cluster, kept)...)
	r.Add(SubjectHosts, g.compareMembers(ctx, r.Cluster)...)
}

// Correct adds the present failures to a stored result, and removes those that a restore or a backup has outdated.
func (g ReadinessProbe) Correct(ctx context.Context, stored *Readiness) {
	// both were found in the newest backup
	for _, p := range []*ReadinessPart{stored.Part(SubjectData), stored.Part(SubjectClients)} {
		if p.State == ReadinessFailed {
			*p = p.afterRestore(g.History.Lines).afterBackup(g.History.Snaps) // without lines, the failure stays
		}
	}
	now := NewReadiness(stored.Cluster, "", stored.Part(SubjectData).Time)
	g.AddTo(ctx, now)
	for _, s := range Subjects {
		for _, f := range now.Part(s).In(message.Critical) {
			p := stored.Part(s)
			p.Findings = slices.DeleteFunc(p.Findings, func(old message.Finding) bool {
				return old.Name == f.Name && old.Severity != message.Critical
			})
			stored.Add(s, f)
		}
	}
}

// IsOfGlance reports whether a [ReadinessProbe] makes the check of a finding.
func IsOfGlance(f message.Finding) bool { return slices.Contains(glanceChecks, f.Name) }

// compareMembers compares the configured members with the cluster's own list. A learner may be in either or in both.
func (g ReadinessProbe) compareMembers(ctx context.Context, name string) []message.Finding {
	if len(g.Configured) == 0 || len(g.Listed) == 0 {
		return nil
	}
	var differences []string
	found := map[string]bool{}
	for _, l := range g.Listed {
		if i := history.FindMember(ctx, g.Configured, history.Member{Name: l.Name, PeerURLs: l.PeerURLs}); i >= 0 {
			found[g.Configured[i].Name] = true
		} else if !l.IsLearner {
			differences = append(differences, fmt.Sprintf("the cluster has %s, which is not configured",
				strings.TrimSpace(l.Name+" at "+strings.Join(l.PeerURLs, ", "))))
		}
	}
	unconfigured := len(differences)
	for _, m := range g.Configured {
		if !found[m.Name] {
			differences = append(differences, fmt.Sprintf("%s was removed, or has never joined (%s)", m.Name,
				strings.Join(m.PeerURLs, ", ")))
		}
	}
	if len(differences) == 0 {
		return []message.Finding{{Name: MembersCheck, Severity: message.OK, What: "as the cluster lists them"}}
	}
	f := message.Finding{Name: MembersCheck, Severity: message.Critical, What: strings.Join(differences, "; ")}
	choices := []message.Choice{message.Run("config update", name)}
	if len(g.Discovered) > 0 { // config update asks only the configured endpoints
		choices[0] = choices[0].With(message.Flag{Name: "--endpoints", Value: strings.Join(g.Discovered, ",")})
	}
	switch repair := message.Run("repair", name); {
	case len(found) == 0:
		choices = []message.Choice{choices[0].With(message.Switch("--other-cluster")).OnlyIf("all members were replaced"),
			repair.OnlyIf("the configuration has the right members")}
	case unconfigured == 0:
		choices = []message.Choice{choices[0].OnlyIf("it has left for good"), repair.OnlyIf("it is to be a member again")}
	case unconfigured < len(differences):
		choices = []message.Choice{choices[0].OnlyIf("the cluster has the right members"),
			repair.OnlyIf("the configuration has the right members")}
	}
	return []message.Finding{f.Offering(choices...)}
}

// checkKeys checks that the identities fit the recipients of each backup.
func (g ReadinessProbe) checkKeys(ctx context.Context, name string, kept []catalog.Snapshot) []message.Finding {
	sealed := slices.DeleteFunc(slices.Clone(kept), func(b catalog.Snapshot) bool { return !b.Encrypted })
	if len(sealed) == 0 {
		return nil
	}
	finding := func(severity message.Severity, format string, args ...any) message.Finding {
		return message.Finding{Name: KeysCheck, Severity: severity, What: fmt.Sprintf(format, args...)}
	}
	elsewhere := message.CheckConfig().After("go to a machine that has the key, and may read the backups")
	ids, err := g.Repository.Changes().Identities()
	switch {
	case err == nil && len(ids) == 0, errors.Is(err, fs.ErrPermission):
		return []message.Finding{finding(message.UnknownSeverity,
			"there is no identity_file that this user may read").Offering(elsewhere)}
	case err != nil:
		return []message.Finding{finding(message.Critical, "%v",
			err).Offering(message.CheckConfig().After("put the key back"))}
	}
	lacking, unread := make([]string, len(sealed)), make([]error, len(sealed))
	var group errgroup.Group
	group.SetLimit(8)
	for i, b := range sealed {
		group.Go(func() error {
			var m catalog.Manifest
			if m, unread[i] = g.Repository.Manifest(ctx, b); unread[i] == nil && !archive.IdentitiesFit(ids, m.Recipients) {
				lacking[i] = b.ID + ", which is encrypted to " + strings.Join(m.Recipients, ", ")
			}
			return nil
		})
	}
	_ = group.Wait() // each has its own error
	all := catalog.Count(len(sealed), "encrypted backup")
	if lacking = slices.DeleteFunc(lacking, func(s string) bool { return s == "" }); len(lacking) > 0 {
		rotate := message.Run("config rotate-key", name).OnlyIf("you want a new key").
			Noting("keeps the old backups readable")
		back := message.CheckConfig().After("add the secret key of that recipient to identity_file")
		back.Then = &rotate
		return []message.Finding{finding(message.Critical, "identity_file does not decrypt %d of %s, such as %s",
			len(lacking), all,
			lacking[len(lacking)-1]).Offering(back)}
	}
	if err := unread[len(sealed)-1]; err != nil {
		return []message.Finding{finding(message.UnknownSeverity, "%v", err).Offering(elsewhere)}
	}
	if err := cmp.Or(unread...); err != nil { // such as one in an archive
		return []message.Finding{finding(message.Warning, "not every backup was compared with identity_file: %v", err)}
	}
	return []message.Finding{finding(message.OK, "identity_file fits %s", all)}
}

// checkSignatures checks that a restore would accept the signatures of the backups, and of the changes after the
// newest one.
func (g ReadinessProbe) checkSignatures(ctx context.Context, name string,
	kept []catalog.Snapshot) (found []message.Finding) {
	guard := g.Repository.Changes().Trust
	own := slices.DeleteFunc(slices.Clone(kept), func(b catalog.Snapshot) bool { return b.Imported })
	if !guard.Requires() || len(own) == 0 {
		return nil
	}
	add := func(severity message.Severity, what string, choices ...message.Choice) {
		found = append(found, message.Finding{Name: SignaturesCheck, Severity: severity, What: what}.Offering(choices...))
	}
	survey, newest := guard.Last(), own[len(own)-1]
	if _, err := g.Repository.Manifest(ctx, newest); err != nil {
		add(message.UnknownSeverity, err.Error(), message.CheckConfig().After("go to a machine that may read the backups"))
		return found
	}
	backup := message.Run("backup", name)
	if !survey.IsSigned(newest) {
		add(message.Critical,
			"the newest backup, "+newest.ID+", has no signature of a configured signer, so a restore needs "+
				archive.UnsignedFlag, backup.After("make sure that signers has the public key of signing_key_file"))
		return found
	}
	if newer := survey.Newer(); len(newer) > 0 {
		add(message.Critical, "backup "+newer[len(newer)-1].ID+" has no valid signature, and is newer than the signed ones",
			backup.After("find out which machine has taken it; if it is yours, add its signer to signers in this "+
				"configuration"))
	} else if n := len(survey.Suspect); n > 0 {
		add(message.Warning, catalog.Count(n, "backup")+" without a valid signature came after signing began")
	}
	if span, ok := g.findUnsignedChanges(ctx, newest); ok {
		add(message.Critical, fmt.Sprintf("the captured changes of %s have no valid signature, so a restore needs %s "+
			"or loses them", span, archive.UnsignedFlag),
			backup.After("stop any serve with --store, which cannot sign; start or reload the configured serve"))
	}
	if n := len(slices.DeleteFunc(slices.Clone(kept), survey.IsSigned)); n > 0 {
		what := catalog.Count(n, "backup") + " from before signing began can be restored only with " + archive.UnsignedFlag
		found = append(found, message.Finding{Name: SignaturesCheck, Severity: message.Warning, What: what, Quiet: true})
	}
	add(message.OK, "the newest backup is signed")
	return found
}

// findUnsignedChanges reads the first and the last object of the changes after a backup. A service begins and ends to
// sign only when it reads its configuration.
func (g ReadinessProbe) findUnsignedChanges(ctx context.Context, b catalog.Snapshot) (archive.Span, bool) {
	captured := g.Repository.Changes()
	for _, s := range g.History.StoredChanges(ctx, b.Revision).After(b) {
		later := slices.DeleteFunc(slices.Clone(s.Objects), func(o archive.Object) bool {
			return o.First <= b.Revision || o.Failed
		})
		if len(later) == 0 {
			continue
		}
		for _, o := range slices.Compact([]archive.Object{later[0], later[len(later)-1]}) {
			if captured.IsUnsigned(ctx, s, o) {
				return o.Span, true
			}
		}
	}
	return archive.Span{}, false
}
