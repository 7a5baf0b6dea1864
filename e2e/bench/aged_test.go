package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"filippo.io/age"

	library "github.com/requorum/requorum"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// storeLatency is added to each request of BenchmarkAgedStore.
const storeLatency = 30 * time.Millisecond

// BenchmarkAgedStore measures commands on old stores, on S3 with 30 ms for each request. Each part writes the stores
// that it needs, so it can be run alone. The ratios are printed as one table at the end.
func BenchmarkAgedStore(b *testing.B) {
	r := &agedRun{settings: readSettings(b)}
	detailed, wholeDay, whole := week, daily, week
	detailed.detailedHours, wholeDay.detailedHours = 8, 2*24 // all that a search for deletions reads
	shared := detailed
	shared.neighbours = 99
	whole.hours = int(r.of(float64(week.hours)))
	whole.detailedHours = whole.hours

	check, get := timedRepeat("check", "dcs"), timed("get", "dcs", agedKey(0))
	restore := whileLost(timed("restore", "dcs", "--yes", "--data-dir", newPath))
	repair := whileLost(timed("repair", "dcs", "--plan"))
	ofOutage := []agedRow{{"check", 0.35, check}, {"restore", 0.35, restore}, {"repair", 0.35, repair}}

	b.Run("week", func(b *testing.B) { r.againstRelease(b, detailed, r.pairs, ofOutage) })
	b.Run("shared", func(b *testing.B) { r.againstRelease(b, shared, r.pairs, ofOutage) })
	b.Run("daily", func(b *testing.B) { // one pair, because the release needs minutes
		r.againstRelease(b, wholeDay, 1, []agedRow{{"check", 0.1, check},
			{"log", 0.1, timed("log", "dcs", "/", "--prefix", "--since", "10m ago")},
			{"get", 0.3, get}, {"restore", 0.3, restore}})
	})
	b.Run("history", func(b *testing.B) {
		log := timed("log", "dcs", agedKey(0), "--since", fmt.Sprint(whole.hours, "h ago"))
		r.againstRelease(b, whole, 1, []agedRow{{"log", 1, log}})
	})
	b.Run("copy", func(b *testing.B) {
		site := newDistantSite(b, requorum(b), whole)
		site.removeEarlierRecords(b) // rclone would need minutes for them
		r.compare(b, comparison{oursIs: "requorum copy", baseIs: "rclone copy", target: 1.5}, 1, site.timeCopy,
			site.timeRclone)
	})
	b.Run("year", func(b *testing.B) {
		yearSite, weekSite := newDistantSite(b, requorum(b), r.year()), newDistantSite(b, requorum(b), week)
		r.compareRows(b, comparison{oursIs: "a year", baseIs: "a week"}, yearSite, weekSite, r.pairs, []agedRow{
			{"get", 1.2, get}, {"check", 1.2, check}, {"restore", 1.2, restore}, {"repair", 1.2, repair},
			{"backup", 1.2, inNextSecond(timed("backup", "dcs"))}})
	})
	b.Run("rest", r.timeEachCommand)

	say("\n| | | baseline | ratio | target |\n| --- | --- | --- | --- | --- |\n%s", strings.Join(r.ratios, "\n"))
}

// An agedRun is a run of BenchmarkAgedStore.
type agedRun struct {
	settings
	ratios []string // rows of the table
}

// An agedRow is a command, and the highest ratio of its times on two sites.
type agedRow struct {
	name    string
	target  float64
	measure func(*agedSite) measurement
}

// year returns the store of a year, as far as the settings scale it.
func (r *agedRun) year() storeAge {
	age := year
	age.hours = max(int(r.of(float64(year.hours))), week.hours)
	return age
}

// newDistantSite is newAgedSite with storeLatency.
func newDistantSite(b *testing.B, program string, age storeAge) *agedSite {
	b.Helper()
	begun := time.Now()
	s := newAgedSite(b, program, age)
	say("%s: wrote the store of %s in %.0f s", b.Name(), filepath.Base(program), time.Since(begun).Seconds())
	s.proxy.latency.Store(int64(storeLatency))
	return s
}

// againstRelease compares this version with the last release. Each has the store that its own serve leaves.
func (r *agedRun) againstRelease(b *testing.B, age storeAge, pairs int, rows []agedRow) {
	program := command.AtCommit(b, command.SeventhRelease)
	ours := newDistantSite(b, requorum(b), age)
	age.isReleased = true
	r.compareRows(b, comparison{oursIs: "this version", baseIs: command.SeventhRelease}, ours,
		newDistantSite(b, program, age), pairs, rows)
}

func (r *agedRun) compareRows(b *testing.B, c comparison, ours, base *agedSite, pairs int, rows []agedRow) {
	for _, row := range rows {
		c.target = row.target
		b.Run(row.name, func(b *testing.B) { r.compare(b, c, pairs, row.measure(ours), row.measure(base)) })
	}
}

// compare measures both sides of c, which has their names and the target, and adds a row to the table.
func (r *agedRun) compare(b *testing.B, c comparison, pairs int, ours, base measurement) {
	_, c.what, _ = strings.Cut(b.Name(), "/")
	c.unit = "s"
	c.compare(pairs, func() float64 { return ours(b) }, func() float64 { return base(b) })
	c.report(b)
	r.ratios = append(r.ratios, fmt.Sprintf("| %s | %s: %s | %s: %s | **%s** | %s: %s |", c.what, c.oursIs,
		c.ours.text("s"), c.baseIs, c.base.text("s"), number(c.ratio()), number(c.target), met(c.ratio() <= c.target)))
}

// timeEachCommand prints the seconds and the requests of the other commands, routes and functions of the Go API.
func (r *agedRun) timeEachCommand(b *testing.B) {
	var commands, served costTable
	for _, store := range []struct {
		name string
		age  storeAge
	}{{"week", week}, {"year", r.year()}} {
		b.Run(store.name, func(b *testing.B) {
			site := newDistantSite(b, requorum(b), store.age)
			commands.columns = append(commands.columns, store.name)
			commands.addCommands(b, site)

			database{bytes: r.of(100e6), value: 2000}.fill(b, site.servers.Client(b))
			commands.columns = append(commands.columns, store.name+"-large")
			commands.addDatabaseCommands(b, site)

			served.columns = append(served.columns, store.name)
			served.addRoutes(b, site)
		})
	}
	commands.print()
	served.print()
}

// A measurement returns seconds.
type measurement func(*testing.B) float64

// newPath is an argument of a command that stands for a path which does not exist yet.
const newPath = "NEW-PATH"

// time runs a command, which must succeed, and returns its seconds.
func (s *agedSite) time(b *testing.B, args ...string) float64 {
	b.Helper()
	i := slices.Index(args, newPath)
	if args = s.withNewPath(b, args); i >= 0 {
		defer os.RemoveAll(args[i])
	}
	begun := time.Now()
	c := s.start(b, args...)
	<-c.Ended()
	seconds := time.Since(begun).Seconds()
	const checkWarns = 1
	if result := c.Wait(b); args[0] == "check" && result.Code == checkWarns { // no serve runs while the store ages
		say("%s warns:\n%s", filepath.Base(s.program), result.Stdout)
	} else {
		result.Exits(b, command.ExitOK)
	}
	return seconds
}

// timed measures a command on a machine that has not run any.
func timed(args ...string) func(*agedSite) measurement {
	return func(s *agedSite) measurement {
		return func(b *testing.B) float64 {
			s.forget(b)
			return s.time(b, args...)
		}
	}
}

// timedRepeat measures a command on a machine that has run it before.
func timedRepeat(args ...string) func(*agedSite) measurement {
	return func(s *agedSite) measurement {
		hasRun := false
		return func(b *testing.B) float64 {
			if !hasRun {
				s.time(b, args...)
			}
			hasRun = true
			return s.time(b, args...)
		}
	}
}

// inNextSecond waits a second before a measurement. A backup would wait for the end of the second of the last one.
func inNextSecond(measure func(*agedSite) measurement) func(*agedSite) measurement {
	return func(s *agedSite) measurement {
		return func(b *testing.B) float64 {
			time.Sleep(time.Second)
			return measure(s)(b)
		}
	}
}

// whileLost measures a command while etcd has lost its data dir.
func whileLost(measure func(*agedSite) measurement) func(*agedSite) measurement {
	return func(s *agedSite) measurement {
		return func(b *testing.B) float64 {
			defer s.loseMember(b)()
			return measure(s)(b)
		}
	}
}

// removeEarlierRecords removes the records from before the last week.
func (s *agedSite) removeEarlierRecords(b *testing.B) {
	b.Helper()
	since := filepath.Join(s.objects(), catalog.RunsSince(time.Now().Add(-7*day)))
	for _, path := range s.directory().glob(b, "dcs/"+catalog.RunsPrefix+"*") {
		if path <= since {
			must(b, os.Remove(path))
		}
	}
}

// newTarget returns an empty bucket behind another proxy with the same latency.
func (s *agedSite) newTarget(b *testing.B) bucket {
	b.Helper()
	target := bucket{s.bucket.server, s.bucket.server.Bucket(b)}
	proxy := startProxy(b, "http://"+target.server.Addr)
	proxy.latency.Store(int64(storeLatency))
	target.server.Endpoint = proxy.endpoint
	return target
}

func (s *agedSite) timeCopy(b *testing.B) float64 {
	target := s.newTarget(b)
	second := fmt.Sprintf("\nstores:\n  second: {s3: {bucket: %s, endpoint: %q, region: %s, path_style: true}}\n",
		target.name, target.server.Endpoint, target.server.Region)
	both := s.withConfig(b, "\nstores:\n", second, "stores: [main]", "stores: [main, second]")
	return timed("copy", "dcs", "--to", "second")(both)(b)
}

func (s *agedSite) timeRclone(b *testing.B) float64 {
	remote := func(in bucket) string {
		return fmt.Sprintf(":s3,provider=Other,env_auth,region=%s,endpoint='%s':%s", in.server.Region, in.server.Endpoint,
			in.name)
	}
	t := newTask(b, need.Provided(b, "REQUORUM_LAB_RCLONE"), "--config", os.DevNull, "copy", remote(s.bucket),
		remote(s.newTarget(b)))
	t.Env = append(os.Environ(), s.bucket.server.Environ()...)
	return t.run(b).seconds
}

// A costTable has the seconds and the requests of single runs. New cells go into the last column.
type costTable struct {
	columns, rows []string
	cells         map[[2]string]string // by row and column
}

func (t *costTable) add(s *agedSite, row string, run func()) {
	s.proxy.take()
	begun := time.Now()
	run()
	seconds, made, column := time.Since(begun).Seconds(), s.proxy.take(), t.columns[len(t.columns)-1]
	say("%s, %s: %s s, %d requests: %v", row, column, number(seconds), len(made), made)
	if !slices.Contains(t.rows, row) {
		t.rows = append(t.rows, row)
	}
	if t.cells == nil {
		t.cells = map[[2]string]string{}
	}
	t.cells[[2]string{row, column}] = fmt.Sprintf("%s s, %d", number(seconds), len(made))
}

func (t *costTable) print() {
	say("\n| seconds, requests | %s |\n|%s", strings.Join(t.columns, " | "), strings.Repeat(" --- |", len(t.columns)+1))
	for _, row := range t.rows {
		line := "| `" + row + "` |"
		for _, column := range t.columns {
			line += " " + t.cells[[2]string{row, column}] + " |"
		}
		say("%s", line)
	}
}

// addCommand runs a command line on a machine that has not run any.
func (t *costTable) addCommand(b *testing.B, s *agedSite, line string) {
	s.forget(b)
	t.add(s, line, func() { s.time(b, command.Split(line)...) })
}

// addCommands adds the commands that read a store, and have no target of their own.
func (t *costTable) addCommands(b *testing.B, s *agedSite) {
	id := s.directory().newestBackup(b)
	s.forget(b)
	t.add(s, "keep dcs ID", func() { s.time(b, "keep", "dcs", id) })
	for _, line := range []string{"list dcs", "runs dcs", "lines dcs", "drills dcs", "schedules dcs", "config check",
		"expire dcs --plan"} {
		t.addCommand(b, s, line)
	}
	t.addReaders(b, s)
}

// addDatabaseCommands adds a backup, and the commands whose cost depends on the size of the database.
func (t *costTable) addDatabaseCommands(b *testing.B, s *agedSite) {
	t.addCommand(b, s, "backup dcs")
	t.addReaders(b, s)
}

func (t *costTable) addReaders(b *testing.B, s *agedSite) {
	for _, line := range []string{"show dcs", "verify dcs", "export dcs -f " + newPath, "diff dcs '2h ago' latest",
		"drill dcs"} {
		t.addCommand(b, s, line)
	}

	for _, variable := range s.bucket.server.Environ() {
		name, value, _ := strings.Cut(variable, "=")
		b.Setenv(name, value)
	}
	cluster := s.cluster(b)
	settings, err := config.ParseStoreURL(s.bucket.server.URL(s.bucket.name))
	must(b, err)
	store, err := settings.Open(b.Context())
	must(b, err)
	identities := func() ([]age.Identity, error) { return archive.ReadIdentities(string(cluster.IdentityFile)) }
	repo, err := repository.New(repository.Options{Cluster: "dcs", Identities: identities,
		Stores: []repository.Named{{Name: "main", Store: store}}})
	must(b, err)
	t.add(s, "Repository.Snapshots", func() {
		_, err := repo.Snapshots(b.Context())
		must(b, err)
	})
	t.add(s, "requorum.RestoreDataDir", func() {
		_, err := library.RestoreDataDir(b.Context(), repo, library.RestoreOptions{DataDir: s.newPath(b),
			SpoolDir: s.spool(), As: "copy", Signers: []string{string(cluster.Signers[0])}})
		must(b, err)
	})
}

// addRoutes adds the start of serve, and its routes. The requests include those of its jobs in the same time.
func (t *costTable) addRoutes(b *testing.B, s *agedSite) {
	var serve *command.Command
	var get func(route string)
	t.add(s, "serve, until it stores a write", func() { serve, get = s.serve(b) })
	defer serve.Kill(b)
	for _, route := range append(slices.Clip(routes), "/api/v1/clusters/dcs/check") {
		t.add(s, "GET "+route, func() { get(route) })
	}
}
