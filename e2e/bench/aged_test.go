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

// BenchmarkAgedStore measures commands on a store of a week and on one of a year, on S3 with 30 ms for each request.
// Its parts run in the order in which they change the stores, and it prints its tables at the end.
func BenchmarkAgedStore(b *testing.B) {
	s := readSettings(b)
	weekAge, yearAge := week, year
	weekAge.hours, yearAge.hours = int(s.of(float64(week.hours))), max(int(s.of(float64(year.hours))), week.hours)
	weekAge.joinedSegments = perHour
	weekSite, yearSite := newAgedSite(b, requorum(b), weekAge), newAgedSite(b, requorum(b), yearAge)
	weekSite.proxy.latency.Store(int64(storeLatency))
	yearSite.proxy.latency.Store(int64(storeLatency))

	var ratios []string
	compare := func(name, oursIs, baseIs string, target float64, pairs int, ours, base measurement) {
		b.Run(name, func(b *testing.B) {
			c := comparison{what: name, oursIs: oursIs, baseIs: baseIs, unit: "s", target: target}
			c.compare(pairs, func() float64 { return ours(b) }, func() float64 { return base(b) })
			c.report(b)
			ratios = append(ratios, fmt.Sprintf("| %s | %s: %s | %s: %s | **%s** | %s: %s |", name, oursIs, c.ours.text("s"),
				baseIs, c.base.text("s"), number(c.ratio()), number(target), met(c.ratio() <= target)))
		})
	}
	againstRelease := func(name string, target float64, measure func(*agedSite) measurement) {
		compare("released/"+name, "this version", command.SixthRelease, target, 1, measure(weekSite),
			func(b *testing.B) float64 {
				released := *weekSite
				released.program = command.AtCommit(b, command.SixthRelease)
				return measure(&released)(b)
			})
	}
	againstWeek := func(name string, measure func(*agedSite) measurement) {
		compare("year/"+name, "a year", "a week", 1.2, max(1, s.pairs-1), measure(yearSite), measure(weekSite))
	}

	againstRelease("log", 0.6, timed("log", "dcs", agedKey(0), "--since", fmt.Sprint(weekAge.hours, "h ago")))
	putBackRecords := weekSite.hideEarlierRecords(b) // rclone would need minutes for them
	compare("copy", "requorum copy", "rclone copy", 1.5, 1, weekSite.timeCopy, weekSite.timeRclone)
	putBackRecords()
	againstWeek("get", timed("get", "dcs", agedKey(0)))
	againstWeek("check", timedRepeat("check", "dcs"))

	putBackWeek, putBackYear := weekSite.loseMember(b), yearSite.loseMember(b)
	restore, repair := timed("restore", "dcs", "--yes", "--data-dir", newPath), timed("repair", "dcs", "--plan")
	againstRelease("restore", 0.2, restore)
	againstRelease("repair", 0.2, repair)
	againstWeek("restore", restore)
	againstWeek("repair", repair)
	putBackWeek()
	putBackYear()

	var table costTable
	pass := func(name string, site *agedSite, measure func(*testing.B, *agedSite)) {
		b.Run("rest/"+name, func(b *testing.B) {
			table.columns = append(table.columns, name)
			measure(b, site)
		})
	}
	pass("week", weekSite, table.addCommands)
	pass("year", yearSite, table.addCommands)
	againstWeek("backup", timed("backup", "dcs"))
	large := func(b *testing.B, site *agedSite) {
		database{bytes: s.of(100e6), value: 2000}.fill(b, site.servers.Client(b))
		table.addDatabaseCommands(b, site)
	}
	pass("week-large", weekSite, large)
	pass("year-large", yearSite, large)
	var served costTable
	for _, site := range []struct {
		name string
		*agedSite
	}{{"week", weekSite}, {"year", yearSite}} {
		b.Run("serve/"+site.name, func(b *testing.B) {
			served.columns = append(served.columns, site.name)
			served.addRoutes(b, site.agedSite)
		})
	}

	say("\n| | | baseline | ratio | target |\n| --- | --- | --- | --- | --- |\n%s", strings.Join(ratios, "\n"))
	table.print()
	served.print()
}

// A measurement returns seconds.
type measurement func(*testing.B) float64

// newPath is an argument of a command that stands for a path which does not exist yet.
const newPath = "NEW-PATH"

// time runs a command, which must succeed, and returns its seconds.
func (s *agedSite) time(b *testing.B, args ...string) float64 {
	b.Helper()
	if i := slices.Index(args, newPath); i >= 0 {
		args = slices.Clone(args)
		args[i] = s.newPath(b)
		defer os.RemoveAll(args[i])
	}
	begun := time.Now()
	c := s.start(b, args...)
	<-c.Ended()
	seconds := time.Since(begun).Seconds()
	c.Wait(b).Exits(b, command.ExitOK)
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

// hideEarlierRecords takes the records from before the last week out of the store. putBack undoes that.
func (s *agedSite) hideEarlierRecords(b *testing.B) (putBack func()) {
	b.Helper()
	aside, since := filepath.Dir(s.newPath(b)), filepath.Join(s.objects(), catalog.RunsSince(time.Now().Add(-7*day)))
	paths, err := filepath.Glob(filepath.Join(s.objects(), catalog.RunsPrefix, "*"))
	must(b, err)
	paths = slices.DeleteFunc(paths, func(path string) bool { return path > since })
	for _, path := range paths {
		must(b, os.Rename(path, filepath.Join(aside, filepath.Base(path))))
	}
	return func() {
		for _, path := range paths {
			must(b, os.Rename(filepath.Join(aside, filepath.Base(path)), path))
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
