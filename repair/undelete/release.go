package undelete

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
)

// releaseTarget returns a release as a target.
func releaseTarget(r kube.Release) target { return target{Query: secretsIn(r.Namespace), release: r} }

func secretsIn(namespace string) Query {
	return queryFor(ObjectID{Dir: secrets, Namespace: namespace})
}

// recordOf returns the release and the version that an object records. The version is 0 if it is no record.
func recordOf(id ObjectID) (kube.Release, int) {
	if id.Dir != secrets {
		return kube.Release{}, 0
	}
	return kube.ParseReleaseRecord(id.Namespace, id.Name)
}

// versionOf returns the version of the target that an object records, or 0.
func (t target) versionOf(id ObjectID) int {
	if release, version := recordOf(id); release == t.release {
		return version
	}
	return 0
}

// getNewestRecord returns the record with the highest version at a point, or the zero value.
func (t target) getNewestRecord(ctx context.Context, r *ObjectReader, p history.Point) (
	newest ObjectVersion, _ error) {
	for s, err := range r.List(ctx, p, t.Query) {
		if err != nil {
			return ObjectVersion{}, err
		}
		if t.versionOf(s.ObjectID) > t.versionOf(newest.ObjectID) {
			newest = s
		}
	}
	return newest, nil
}

// findUninstall returns the beginning of the last uninstall or deletion of the records, or the zero value.
func (t target) findUninstall(ctx context.Context, r *ObjectReader, part history.Part) (ObjectChange, error) {
	var last, begun ObjectChange // begun is followed only by deletions so far
	isRecord := func(id ObjectID) bool { return t.versionOf(id) > 0 }
	for c, err := range r.Changes(ctx, []history.Part{part}, t.Query, isRecord) {
		switch {
		case err != nil:
			return ObjectChange{}, err
		case c.What == Deleting, c.What == Deleted && begun.Revision == 0:
			begun = c
		case c.What == Deleted, begun.Revision == 0:
		case begun.What == Deleted && t.versionOf(c.ObjectID) > t.versionOf(begun.ObjectID):
			begun = ObjectChange{} // an upgrade has removed the oldest records, and writes a newer one
		default:
			last, begun = begun, ObjectChange{}
		}
	}
	if begun.Revision > 0 {
		return begun, nil
	}
	return last, nil
}

// describeUninstalled returns a warning for each release that was uninstalled shortly before its namespace was deleted.
func (r *ObjectReader) describeUninstalled(ctx context.Context, past Past, parts []history.Part) (warnings []string) {
	if past.Root.Dir != namespaces {
		return nil
	}
	gone := map[string]bool{}
	isRecord := func(id ObjectID) bool { _, version := recordOf(id); return version > 0 }
	for c, err := range r.Changes(ctx, parts, secretsIn(past.Root.Name), isRecord) {
		if err != nil || c.Revision > past.Revision {
			break
		}
		if release, _ := recordOf(c.ObjectID); c.What == Deleting {
			gone[release.String()] = true
		} else if c.What == Created {
			delete(gone, release.String())
		}
	}
	for _, release := range slices.Sorted(maps.Keys(gone)) {
		warnings = append(warnings, "Helm had uninstalled a release before; to get it back too, undelete "+release)
	}
	return warnings
}

// planRecords decides about the records of each release together, so that Helm never gets a mixture of two histories.
func (p *Plan) planRecords(ctx context.Context) error {
	var releases []kube.Release
	records := map[kube.Release][]*Step{}
	for _, s := range p.Steps {
		if release, version := recordOf(s.ObjectID); version > 0 && s.returns() && !p.Partial() {
			if records[release] = append(records[release], s); len(records[release]) == 1 {
				releases = append(releases, release)
			}
		}
	}
	for _, release := range releases {
		present, err := p.findPresentVersion(ctx, release)
		if err != nil {
			return err
		}
		p.planHistory(release, records[release], present)
	}
	return nil
}

// findPresentVersion returns the highest version of a release now. It is 0 if there is none, or if it may not be read.
func (p *Plan) findPresentVersion(ctx context.Context, release kube.Release) (present int, _ error) {
	list, err := p.api.Get(ctx, kubeapi.Path("v1", secrets, release.Namespace, "")+"?labelSelector="+
		url.QueryEscape(release.Selector()))
	if err != nil && kubeapi.Code(err) != http.StatusForbidden {
		return 0, fmt.Errorf("ask %s for the records of %s: %w", p.api.Server(), release, err)
	}
	for _, record := range list.Parts("items") {
		if _, version := kube.ParseReleaseRecord(release.Namespace, record.Name()); !record.IsTerminating() {
			present = max(present, version)
		}
	}
	return present, nil
}

// planHistory decides about the records of one release, whose highest version is present now.
func (p *Plan) planHistory(release kube.Release, records []*Step, present int) {
	past, isReinstalled := 0, false
	for _, s := range records {
		_, version := recordOf(s.ObjectID)
		past = max(past, version)
		isReinstalled = isReinstalled || s.Action == exists && !s.isUninstalledSince() && s.live.UID() != s.past.UID() &&
			!reflect.DeepEqual(s.live["data"], s.past["data"])
	}
	isNamed := func(s *Step) bool { return s.ObjectID == p.Root.ObjectID && p.release != release }
	if slices.ContainsFunc(records, isNamed) { // the operator asks for this Secret, and not for its release
		return
	}
	if present > past {
		p.Warnings = append(p.Warnings, fmt.Sprintf("Helm has changed %s since, to its revision %d: its history stays as "+
			"it is, and helm rollback returns to an earlier revision", release, present))
	}
	for _, s := range records {
		switch {
		case present > past:
			s.Action, s.Note, s.Problem = skip, "Helm has a later revision", ""
		case isReinstalled && !p.options.Overwrite && s.Action == create:
			s.Action, s.Note = skip, "the release was installed anew, and has another history"
		case s.Action == exists && s.isUninstalledSince():
			s.Action, s.Note, s.Problem = revive, "", ""
		}
	}
}

// isUninstalledSince reports whether an existing record is the past one, as helm uninstall --keep-history leaves it.
func (s *Step) isUninstalledSince() bool {
	status := func(o kubeapi.Object) string { return o.Text("metadata", "labels", kube.ReleaseStatusLabel) }
	wasUninstalled := kube.IsUninstallStatus(status(s.past))
	return s.live.UID() == s.past.UID() && kube.IsUninstallStatus(status(s.live)) && !wasUninstalled
}
