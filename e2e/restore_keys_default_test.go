package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// expectValue fails the test unless the running cluster has a key with this value.
func (s *site) expectValue(key, want string) {
	s.t.Helper()
	got, err := s.Client(s.t).Get(s.t.Context(), key)
	if err != nil || len(got.Kvs) != 1 || string(got.Kvs[0].Value) != want {
		s.t.Errorf("%s is %v, want %q: %v", key, got, want, err)
	}
}

func TestMissingKeyGetsItsLastValue(t *testing.T) {
	t.Parallel()
	s, _, serve := newCapturedSite(t, 1)
	client := s.Client(t)
	lose := func(key, value string) int64 {
		etcdtest.Put(t, client, key, value)
		return etcdtest.Delete(t, client, key)
	}
	putBack := func(args ...string) command.Result {
		return s.run(append([]string{"restore-keys", "dcs", "--yes"}, args...)...).Exits(t, command.ExitOK)
	}

	// No state has both values, and no backup has the second key.
	lose("/app/01", "v2")
	lose("/new", "only captured")
	lose("/old", "compacted")
	last := lose("/app/10", "v2")
	s.objectWith(last)
	serve.Kill(t)
	etcdtest.Compact(t, client, last)
	undo, _ := undoOf(t, putBack("--key", "/app/01", "--key", "/new"))
	s.expectValue("/app/01", "v2")
	s.expectValue("/new", "only captured")
	s.runLine(undo).Exits(t, command.ExitOK, "2 of 2 keys deleted")

	lose("/app/02", "not captured yet")
	putBack("/app/02")
	s.expectValue("/app/02", "not captured yet")

	// The stored deletion is not the last one.
	lose("/app/10", "v3")
	putBack("/app/10")
	s.expectValue("/app/10", "v3")

	s.backup()
	putBack("/old")
	s.expectValue("/old", "compacted")
}

func TestPrefixGetsTheStateBeforeItsDeletion(t *testing.T) {
	t.Parallel()
	s, _, serve := newCapturedSite(t, 1)
	client := s.Client(t)
	putBack := func(args ...string) command.Result {
		return s.run(append([]string{"restore-keys", "dcs", "--yes"}, args...)...)
	}
	change := func(value string) []etcdtest.Row {
		etcdtest.Put(t, client, "/app/01", value)
		etcdtest.Put(t, client, "/app/"+value, "in no backup")
		return onlyValues(s.rows())
	}

	// Only the captured changes have the state.
	want := change("captured")
	deleted := etcdtest.Delete(t, client, "/app/", prefix)
	s.objectWith(deleted)
	serve.Kill(t)
	etcdtest.Compact(t, client, deleted)
	putBack("/app/", "--prefix", "--overwrite").Exits(t, command.ExitUsage)
	putBack("--all-keys", "--exact").Exits(t, command.ExitUsage)
	for range 2 {
		putBack("/app/", "--prefix").Exits(t, command.ExitOK)
		etcdtest.MustEqual(t, want, onlyValues(s.rows()))
	}

	// The same keys are deleted again, so there are two states.
	want = change("again")
	etcdtest.Delete(t, client, "/app/", prefix)
	offers := offered(t, putBack("--all-keys").Exits(t, command.ExitRefused))
	if len(offers) != 2 || len(s.rows()) > 0 {
		t.Fatalf("want two offers and no keys: %q, %v", offers, s.rows())
	}
	s.run(offers[0]...).Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, onlyValues(s.rows()))
}

func TestPrefixWithoutCapture(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	putBack := func(name string) command.Result { return s.run("restore-keys", "dcs", name, "--prefix", "--yes") }
	s.put(1, 4)
	etcdtest.Delete(t, client, "/app/04") // of unknown age
	etcdtest.Put(t, client, "/gap/1", "stored")
	s.backup()

	// A loop deletes the keys while a backup is taken. Later backups no longer have that history.
	etcdtest.Put(t, client, "/app/03", "new")
	want := onlyValues(s.rows())
	etcdtest.Delete(t, client, "/app/01")
	s.backup()
	etcdtest.Delete(t, client, "/app/02")
	last := etcdtest.Delete(t, client, "/app/03")
	s.backup()
	etcdtest.Compact(t, client, last)
	s.backup()
	putBack("/app/").Exits(t, command.ExitOK)
	etcdtest.MustEqual(t, want, onlyValues(s.rows()))

	// Nothing has the state before this deletion.
	etcdtest.Put(t, client, "/gap/1", "lost")
	etcdtest.Compact(t, client, etcdtest.Delete(t, client, "/gap/1"))
	s.run(offered(t, putBack("/gap/").Exits(t, command.ExitRefused))[0]...).Exits(t, command.ExitOK)
	s.expectValue("/gap/1", "stored")
}

func TestRestoreKeysFailsUnlessNamedKeysAreBack(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 2)
	lease := etcdtest.Lease(t, client, time.Hour, "/locks/a")
	at := " --at " + s.backup().ID
	etcdtest.Put(t, client, "/app/01", "oops")
	etcdtest.Put(t, client, "/newer", "x")
	if _, err := client.Revoke(t.Context(), lease); err != nil {
		t.Fatal(err)
	}
	want := s.rows()

	for args, code := range map[string]int{
		"/app/01":                   command.ExitPartly,
		"/app/01" + at:              command.ExitPartly,
		"/newer" + at:               command.ExitPartly,
		"/locks/a":                  command.ExitPartly,
		"/locks/a" + at:             command.ExitPartly,
		"/locks/ --prefix" + at:     command.ExitPartly,
		"--key /app/02 --key /typo": command.ExitPartly,
		"/typo":                     command.ExitNothing,
		"/typo -o json" + at:        command.ExitNothing,
		"/typo/ --prefix":           command.ExitNothing,
		"/app/02":                   command.ExitOK,
		"/app/02" + at:              command.ExitOK,
		"/typo --exact" + at:        command.ExitOK,
		"--all-keys" + at:           command.ExitOK,
	} {
		s.run(strings.Fields("restore-keys dcs --yes "+args)...).Exits(t, code)
	}
	etcdtest.MustEqual(t, want, s.rows())
}

// Whatever the newest backup has of an overwritten key, the first offer puts its previous value back.
func TestOverwrittenKeyLeadsToItsPreviousValue(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 2)
	s.backup()
	spoil := func(good string) {
		etcdtest.Put(t, client, "/app/01", good)
		etcdtest.Put(t, client, "/app/02", "stays")
		etcdtest.Put(t, client, "/app/01", "oops")
	}
	putBack := func() command.Result { return s.run("restore-keys", "dcs", "/app/01", "--yes") }
	follow := func(want string) {
		t.Helper()
		s.run(offered(t, putBack().Exits(t, command.ExitPartly))[0]...).Exits(t, command.ExitOK, "1 of 1 key written")
		s.expectValue("/app/01", want)
	}

	spoil("newer than the backup")
	follow("newer than the backup")

	spoil("before a backup of the mistake")
	s.backup()
	follow("before a backup of the mistake")
	s.expectValue("/app/02", "stays")

	// The revision before the mistake is lost, but the key has not changed since the backup before it.
	s.backup()
	etcdtest.Put(t, client, "/app/02", "between")
	etcdtest.Compact(t, client, etcdtest.Put(t, client, "/app/01", "oops"))
	s.backup()
	follow("before a backup of the mistake")

	spoil("compacted")
	etcdtest.Compact(t, client, etcdtest.Put(t, client, "/app/01", "in no backup"))
	if r := putBack().Exits(t, command.ExitPartly); strings.Contains(r.Stderr, "--overwrite\n") {
		t.Errorf("it offers a value that is not the previous one: %s", r)
	}
}

// Without a configuration, too, the offer has the value that only etcd's history has.
func TestRecreatedKeyLeadsToItsValue(t *testing.T) {
	s := newSingleSite(t)
	u, client := newFlagUser(s), s.Client(t)
	s.put(1, 1)
	u.run("backup").Exits(t, command.ExitOK)
	etcdtest.Put(t, client, "/app/01", "only in the history")
	etcdtest.Delete(t, client, "/app/01")
	etcdtest.Put(t, client, "/app/01", "oops")

	u.follow(u.run("restore-keys", "default", "/app/01", "--yes").Exits(t, command.ExitPartly), "restore-keys")
	s.expectValue("/app/01", "only in the history")
}

func TestOverwrittenKeyNeedsOneCallOnATerminal(t *testing.T) {
	need.Programs(t, "script")
	s := newSingleSite(t)
	s.put(1, 1)
	s.backup()
	etcdtest.Put(t, s.Client(t), "/app/01", "good")
	etcdtest.Put(t, s.Client(t), "/app/01", "oops")
	const answered = "| script -qec 'requorum restore-keys dcs /app/01' /dev/null"

	s.startOnTerminal("restore-keys /app/01 --plan").Wait(t).Exits(t, command.ExitOK, "would write 1 key")
	if shown := s.typed("printf 'no\\nno\\nno\\n' "+answered, command.ExitError); strings.Contains(shown, "oops") {
		t.Errorf("a value is shown unasked:\n%s", shown)
	}
	shown := s.typed("printf 'show\\nno\\n' "+answered, command.ExitError)
	if !regexp.MustCompile(`now:\s+.oops.\s+value to restore:\s+.good.\s+Type `).MatchString(shown) {
		t.Errorf("the values are not shown before the next question:\n%s", shown)
	}
	s.expectValue("/app/01", "oops")

	s.typed("echo dcs "+answered, command.ExitOK)
	s.expectValue("/app/01", "good")
}

func TestOnlyTheQuestionReplacesOverwrite(t *testing.T) {
	need.Programs(t, "script")
	s := newSingleSite(t)
	etcdtest.Put(t, s.Client(t), "/app/01", "good")
	s.backup()
	etcdtest.Put(t, s.Client(t), "/app/01", "bad")
	etcdtest.Put(t, s.Client(t), "/app/01", "worse")

	plan := s.startOnTerminal("restore-keys /app/01 --at 2 --plan").Wait(t)
	plan.Exits(t, command.ExitOK, "would write 1 key")
	s.run("restore-keys", "dcs", "/app/01", "--at", "2", "--plan").Exits(t, command.ExitOK, "leave      /app/01")

	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"/app/01 --yes", "worse", command.ExitPartly},
		{"--prefix /app/", "worse", command.ExitOK},
		{"/app/01", "good", command.ExitOK},
	} {
		s.typed("echo dcs | script -qec 'requorum restore-keys dcs --at 2 "+c.args+"' /dev/null", c.code)
		s.expectValue("/app/01", c.want)
	}
}

func TestRestoreKeysNeedsNoName(t *testing.T) {
	need.Programs(t, "script")
	s := newSingleSite(t)
	s.backup()
	etcdtest.Put(t, s.Client(t), "/app/01", "good")
	onTerminal := func(args string, code int) string {
		return s.typed("echo dcs | script -qec 'requorum restore-keys "+args+"' /dev/null", code)
	}

	for _, source := range []string{"", " --store store --identity-file age.key --allow-tmpfs-spool --endpoints " +
		s.endpoints[0]} {
		etcdtest.Delete(t, s.Client(t), "/app/01")
		onTerminal("/app/01 --yes"+source, command.ExitOK)
		s.expectValue("/app/01", "good")

		etcdtest.Delete(t, s.Client(t), "/app/01")
		if shown := onTerminal(source, command.ExitUsage); !strings.Contains(shown, "KEY is missing") {
			t.Errorf("the missing key is not named:\n%s", shown)
		}

		isByFlags := source != ""
		if shown := onTerminal("/app/01"+source, command.ExitOK); strings.Contains(shown, s.endpoints[0]+".") != isByFlags {
			t.Errorf("the question names the address only if flags have chosen it:\n%s", shown)
		}
		s.expectValue("/app/01", "good")
	}

	// Among several clusters, the one called default is as likely the wrong one.
	byFlags := " --store store --allow-tmpfs-spool --endpoints " + s.endpoints[0]
	s.typed("cp -a store/dcs store/default", command.ExitOK)
	if shown := onTerminal("/app/01"+byFlags, command.ExitUsage); !strings.Contains(shown, "CLUSTER is missing") {
		t.Errorf("a cluster is guessed:\n%s", shown)
	}
}

func TestDeletedValueIsShownOnlyIfAsked(t *testing.T) {
	need.Programs(t, "script")
	s := newSingleSite(t)
	etcdtest.Put(t, s.Client(t), "/app/01", "precious")
	s.backup()
	etcdtest.Delete(t, s.Client(t), "/app/01")
	const answered = "| script -qec 'requorum restore-keys dcs /app/01' /dev/null"

	if shown := s.typed("echo no "+answered, command.ExitError); strings.Contains(shown, "precious") {
		t.Errorf("the value is shown unasked:\n%s", shown)
	}

	shown := s.typed("printf 'show\\ndcs\\n' "+answered, command.ExitOK)
	if !regexp.MustCompile(`value to restore:\s+.precious.\s+Type `).MatchString(shown) {
		t.Errorf("the value is not shown before the next question:\n%s", shown)
	}
	s.expectValue("/app/01", "precious")
}

func TestMissingKeyWithoutCapture(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 2)
	s.backup()
	etcdtest.Put(t, client, "/app/01", "in no backup")
	etcdtest.Compact(t, client, etcdtest.Delete(t, client, "/app/01"))
	etcdtest.Put(t, client, "/app/02", "in the history of a backup")
	etcdtest.Delete(t, client, "/app/02")
	s.backup()

	s.run("restore-keys", "dcs", "--key", "/app/01", "--key", "/app/02", "--yes").
		Exits(t, command.ExitPartly, "can have had a later value")
	s.expectValue("/app/01", "x")
	s.expectValue("/app/02", "in the history of a backup")
}

func TestKeyDeletedBeforeARestoreLeadsToItsLog(t *testing.T) {
	s := newSingleSite(t)
	s.put(1, 2)
	etcdtest.Delete(t, s.Client(t), "/app/01")
	s.backup()
	s.lose()
	s.restore()

	const log = "requorum log dcs /app/01 --since 1"
	s.run("restore-keys", "dcs", "/app/01", "--yes").Exits(t, command.ExitNothing, "before the last restore", log)
	if shown := s.typed(log, command.ExitOK); !strings.Contains(strings.ToLower(shown), "delete") {
		t.Errorf("the log lacks the deletion:\n%s", shown)
	}
	r := s.run("log", "dcs", "/app/01", "--since", "1").Exits(t, command.ExitOK, "a restore skipped the revision numbers")
	if strings.Contains(r.Stderr, "warning") {
		t.Errorf("the skipped revisions count as lost: %s", r)
	}
}

// An undo record has no version of etcd, so a drill that took it for the newest backup would run the built-in etcd.
func TestDrillAfterRestoreKeys(t *testing.T) {
	t.Parallel()
	installed := etcdtest.Binary(t, "etcd", etcdtest.V36)
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1, Version: etcdtest.V36}})
	s.env = append(s.env, "PATH="+filepath.Dir(installed)+":"+os.Getenv("PATH"))
	s.mixUp()

	// Within one second, the backup is listed last.
	taken := time.Now().Unix()
	until(t, "the next second", func() bool { return time.Now().Unix() > taken })
	s.run("restore-keys", "dcs", "/app/01", "--yes").Exits(t, command.ExitOK)

	s.run("drill", "dcs", "-o", "json").Exits(t, command.ExitOK, installed)
}

// The variable was set for one command, so the undo on a screen names the configuration.
func TestUndoNamesTheConfigurationOfAVariable(t *testing.T) {
	t.Parallel()
	need.Programs(t, "script")
	inPrivate(t, earlierSetUp(t)+`
etcdctl del deleted; mkdir far; cd far
REQUORUM_CONFIG=../requorum.yaml \
	script -qec 'stty cols 80; requorum restore-keys etcd deleted --yes' /dev/null </dev/null | tr -d '\r' >shown
echo restored $(values); eval $(grep -e --undo shown); echo undone $(values)`).
		Exits(t, command.ExitOK, "restored values: before before.", "undone values: before.")
}

// A search that gives up has not shown that there is nothing to put back.
func TestSearchForAKeyIsBounded(t *testing.T) {
	s := newSingleSite(t)
	client := s.Client(t)
	s.put(1, 2)
	etcdtest.Delete(t, client, "/app/01")
	s.backup()
	for i := range 4 {
		etcdtest.Compact(t, client, s.put(3+i, 3+i))
		s.backup()
	}

	const log = "requorum log dcs /app/01 --since 1"
	s.run("restore-keys", "dcs", "/app/01", "--plan").Exits(t, command.ExitNothing, "were not searched", log)
	s.run("restore-keys", "dcs", "/app/02", "--yes").Exits(t, command.ExitNothing, "were not searched")
	s.run(strings.Fields(log)[1:]...).Exits(t, command.ExitOK, " delete ")
}
