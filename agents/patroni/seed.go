package patroni

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/timeout"
)

var (
	_ agents.Seeder = (*Scope)(nil)
	_ agents.Seeder = (*Unconfigured)(nil)
)

// Seed returns nothing: the scopes in an empty cluster are the configured ones.
func (u *Unconfigured) Seed(context.Context, agents.Options) (agents.Seed, error) {
	return agents.Seed{}, nil
}

// Seed returns the scope's settings and its system identifier, so that nodes start in an empty cluster as they did
// before. All nodes replace their settings by the config key, so this key must be complete. Its value comes from the
// operator, from the nodes, which remember it for one ttl after etcd is lost, or from the disks of the nodes. If the
// identifier is unknown, [Scope.Verify] writes it when a node reports it.
//
// With opt.Baseline, a backup is restored. Then Seed returns only the settings, if it finds them, and refuses nothing.
func (a *Scope) Seed(ctx context.Context, opt agents.Options) (seed agents.Seed, err error) {
	name := strings.TrimSuffix(a.dir, "/")
	config, err := givenConfig(opt, name)
	switch {
	case err != nil:
		return seed, err
	case opt.Baseline != nil && opt.Baseline.Unheld != "": // it keeps the settings of the backup
		return seed, nil
	case opt.Baseline != nil && config != nil:
		return agents.Seed{Keys: map[string][]byte{a.dir + "config": config}}, nil
	case opt.Baseline != nil:
		return a.newerSettings(ctx, opt)
	}
	refuse := func(what, risk string, answer message.Choice) error {
		return agents.Refusal{What: "Patroni scope " + name + ": " + what, Risk: risk}.Offering(answer)
	}
	if len(a.rest) == 0 {
		return seed, refuse("the configuration does not name its nodes",
			"requorum cannot check whether all of them are back, and one that lags behind may elect itself: "+
				"committed rows are lost",
			message.After("set rest: [URL of each node] in the configuration of the agent"))
	}
	answers := a.ask(ctx)
	var disks []disk
	if config == nil {
		known := baseline{Remembers: true}
		for _, w := range answers {
			if w.err == nil {
				known.Agents = append(known.Agents, nodeState{URL: w.base, Seen: w.DCSLastSeen})
			}
		}
		versions := a.askVersions(ctx, known)
		disks = a.only(func(url string) bool { return !hasVersion(versions, url) }).readDisks(ctx, opt.PatroniNodes)
		versions = append(versions, versionsOn(disks)...)
		last, differ := newest(versions)
		if config = last.config; len(disks) == len(a.rest) && config != nil {
			seed.Note = fmt.Sprintf("with the settings that %s saved at %s", last.node, last.at.UTC().Format(time.RFC3339))
		}
		if config != nil && (differ || len(versions) < len(a.rest)) {
			config, seed.Note = protect(config, versions), strings.TrimPrefix(seed.Note+"; "+unreadNote, "; ")
		}
	}
	ids := nodesByID{}
	ids.addAnswers(answers)
	for _, d := range disks {
		ids.add(d.node.SystemID, d.base)
	}
	if err = ctx.Err(); err != nil {
		return seed, err
	}
	if config == nil {
		return seed, refuse(
			"no node has reported its settings, which Patroni remembers for one ttl without etcd"+problems(disks),
			"with incomplete settings every node would change how it runs; each has them in "+
				"patroni.dynamic.json in its PostgreSQL data directory",
			offerSettings(name))
	}
	if len(ids) > 1 {
		return seed, refuse("its nodes belong to different PostgreSQL clusters: "+ids.String(),
			"a node whose system identifier differs from the scope's stops PostgreSQL",
			message.After("correct rest in the configuration"))
	}
	seed.Keys = map[string][]byte{a.dir + "config": config}
	for id := range ids {
		seed.Keys[a.dir+"initialize"] = []byte(id)
	}
	return seed, nil
}

// These bound the reading of the disks of the nodes, if a restore can do without them. The machine of a node that does
// not answer may be off, and must not delay the others.
const (
	diskTime        = 10 * time.Second
	missingDiskTime = 2 * time.Second
)

// only returns the scope with the nodes for whose URL wanted is true.
func (a *Scope) only(wanted func(url string) bool) *Scope {
	some := *a
	some.rest = slices.DeleteFunc(slices.Clone(a.rest), func(e *endpoint) bool { return !wanted(e.base) })
	return &some
}

// shortUnreadNote is the note on settings that cannot be read. It is the same for all scopes, so that it is shown once.
const shortUnreadNote = "older settings may be used, also for synchronous_mode, unless you give --patroni-config. " +
	"Check them afterwards with `patronictl edit-config`"

// unreadNote is shortUnreadNote with its background.
const unreadNote = shortUnreadNote + message.InDetail + "the settings cannot be read from every node, " +
	"or differ. They include standby_cluster and slots. " + protectedNote + ". When a restore begins, " +
	"--patroni-config SCOPE=FILE takes them from a node's patroni.dynamic.json: copy that file before you start its " +
	"Patroni, which overwrites it"

// slotlessNote replaces unreadNote if no node has a replication slot.
const slotlessNote = shortUnreadNote + message.InDetail + "the settings cannot be read from every node, or differ. " +
	"No node has a replication slot, so Patroni creates those that the settings name"

const protectedNote = "The restore sets ignore_slots, so that Patroni keeps the replication slots that they do not " +
	"name: check the settings with `patronictl edit-config`, and remove it there"

// newerSettings returns the settings that the nodes have now, which are newer than those of the backup.
func (a *Scope) newerSettings(ctx context.Context, opt agents.Options) (seed agents.Seed, err error) {
	known, err := parseBaseline(*opt.Baseline)
	if err != nil || known.Unused && !known.Keyless && !opt.OpenPaused {
		return seed, err
	}
	own := a.versionInEtcd(ctx, opt)
	if opt.IsFinal && own.config != nil {
		return agents.Seed{Keys: map[string][]byte{a.dir + "config": own.config}}, nil
	}
	servesLastState := own.node != "" && !opt.ReplacedIsOutdated
	opt.Latest = opt.Latest || servesLastState
	versions, unread := a.withAgentsOf(known).readVersions(ctx, known, opt)
	last, differ := newest(versions)
	switch inEtcd, onNodes := settingsOf(own.config), settingsOf(last.config); {
	case own.at.After(last.at) && (last.config != nil || own.node != "") && !maps.Equal(inEtcd, onNodes):
		versions, last, differ = append(versions, own), own, true // they can be changed while no Patroni runs
	case inEtcd.protectsMore(onNodes): // neither the time of a file nor that of a node which has hung excludes that
		versions, differ = append(versions, own), true
	}

	guard, note := protect, unreadNote
	if !known.mayHaveSlots(accepts(opt, strings.TrimSuffix(a.dir, "/"))) {
		guard, note = protectCommits, slotlessNote
	}

	switch {
	case last.config == nil && known.Keyless:
		return agents.Seed{}, ctx.Err()
	case last.config == nil:
		return agents.Seed{Note: note, ShortNote: shortUnreadNote}, ctx.Err()
	case unread || differ:
		last.config = guard(last.config, versions)
		seed.Note, seed.ShortNote = note, shortUnreadNote
	}
	seed.Keys = map[string][]byte{a.dir + "config": last.config}
	return seed, ctx.Err()
}

// readVersions returns the settings of the nodes, from their memory or their disks. unread reports that there may be
// newer ones.
func (a *Scope) readVersions(ctx context.Context, known baseline, opt agents.Options) (all []version, unread bool) {
	isMissing := func(url string) bool { return len(known.Agents) > 0 && known.node(url).URL == "" }
	readDisks := func(limit time.Duration, of *Scope) []disk {
		ctx, cancel := timeout.Limit(ctx, limit, nil)
		defer cancel()
		return of.readDisks(ctx, opt.PatroniNodes)
	}
	all = a.askVersions(ctx, known)
	remembered := len(all) > 0
	disks := readDisks(diskTime, a.only(func(url string) bool { return !isMissing(url) && !hasVersion(all, url) }))
	if len(known.Agents) == 0 && slices.ContainsFunc(disks, func(d disk) bool { return d.node.Config == nil }) {
		// The readable ones may have been off for long. A member of the backup has at least the backup's settings.
		isNew := func(d disk) bool { return known.Names[d.base] == "" && !known.Keyless }
		return versionsOn(slices.DeleteFunc(disks, isNew)), true
	}
	all = append(all, versionsOn(disks)...)
	// A replica's Patroni may have hung while they were changed. Without a proof, any node may be the primary.
	primary, isProven := known.primary()
	unread = slices.ContainsFunc(known.Asked, func(url string) bool {
		return (!isProven || url == primary.URL) && !hasVersion(all, url)
	})
	if len(all) == 0 || opt.Latest {
		return all, unread
	}
	missing := a.only(isMissing) // only they may have seen the last edit
	read := versionsOn(readDisks(missingDiskTime, missing))
	mayLackEdit := !remembered && opt.Undoes && slices.ContainsFunc(disks, known.mayHaveUnnamedSlot)
	return append(all, read...), unread || len(read) < len(missing.rest) || mayLackEdit
}

// versionInEtcd returns the settings in the cluster that still serves, or else those of the source, which have no node.
// It is zero if neither has any.
func (a *Scope) versionInEtcd(ctx context.Context, opt agents.Options) version {
	if opt.Replaced != nil {
		if s, err := a.readLive(ctx, agents.Restored{Live: opt.Replaced}); err == nil && s.config != nil {
			return version{"etcd", s.value("config"), time.Now()}
		}
	}
	if opt.Source != nil {
		if s := readScope(a.dir, opt.Source.Keys(a.dir)); s.config != nil {
			return version{config: s.value("config"), at: opt.SourceTime}
		}
	}
	return version{}
}

// givenConfig returns the settings that the operator gives for the scope, or nil.
func givenConfig(opt agents.Options, name string) ([]byte, error) {
	for _, scope := range slices.Sorted(maps.Keys(opt.PatroniConfig)) {
		if !isNamed(scope, name) {
			continue
		}
		config := opt.PatroniConfig[scope]
		if !parseConfig(config).fitsDynamicFile() {
			return nil, fmt.Errorf("--patroni-config %s: the file is not Patroni's dynamic configuration in "+
				"JSON: give patroni.dynamic.json from the PostgreSQL data directory of a node", scope)
		}
		return config, nil
	}
	return nil, nil
}

// nodesByID are nodes by their PostgreSQL's system identifier.
type nodesByID map[string][]string

// add adds a node, unless its identifier is unknown.
func (n nodesByID) add(id, node string) {
	if _, valid := parseSystemID([]byte(id)); valid {
		n[id] = append(n[id], node)
	}
}

// addAnswers adds the nodes that answered.
func (n nodesByID) addAnswers(answers []answer) {
	for _, w := range answers {
		n.add(w.SystemID, w.base)
	}
}

func (n nodesByID) String() string {
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(n)) {
		parts = append(parts, fmt.Sprintf("%s (%s)", id, strings.Join(n[id], ", ")))
	}
	return strings.Join(parts, ", ")
}
