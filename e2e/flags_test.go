package e2e

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A flagUser works on the store and the cluster of a site without its configuration, and not as root.
type flagUser struct {
	t       *testing.T
	options command.Options
	store   string
	url     string // of etcd
}

// newFlagUser returns a user with an empty home directory. Unless the site has S3, the store is in there.
func newFlagUser(s *site) flagUser {
	home, err := os.MkdirTemp(filepath.Dir(program), "home-") // which other users can enter
	if err != nil {
		s.t.Fatal(err)
	}

	u := flagUser{t: s.t, store: "bk", url: s.endpoints[0]}
	u.options = command.Options{Dir: home, Env: append(slices.Clone(s.env), "HOME="+home, "XDG_CACHE_HOME=")}
	if os.Geteuid() == 0 && os.Chown(home, 12345, 12345) == nil {
		u.options.Through = []string{"setpriv", "--clear-groups", "--reuid", "12345", "--regid", "12345"}
	}
	if s.s3 != nil {
		u.store = fmt.Sprintf("s3://%s/etcd?region=us-east-1&path_style=true&endpoint=%s", s.bucket, s.s3.Endpoint)
	}
	return u
}

// start starts a command with the flags for the store and the cluster.
func (u flagUser) start(verb string, args ...string) *command.Command {
	all := []string{program, verb, "--store", u.store, "--endpoints", u.url}
	if verb != "expire" {
		all = append(all, "--allow-tmpfs-spool")
	}
	if verb == "serve" {
		all = append(all, "--listen", "127.0.0.1:0")
	}
	return command.Start(u.t, u.options, append(all, args...)...)
}

func (u flagUser) run(verb string, args ...string) command.Result {
	return u.start(verb, args...).Wait(u.t)
}

// follow runs the last command with this verb that a result has printed, up to the end of its line.
func (u flagUser) follow(r command.Result, verb string) command.Result {
	u.t.Helper()
	printed := regexp.MustCompile(`requorum (`+verb+` .*)`).FindAllStringSubmatch(r.Stderr+r.Stdout, -1)
	if printed == nil {
		u.t.Fatalf("%s is not suggested: %s", verb, r)
	}
	args := append([]string{program}, command.Split(printed[len(printed)-1][1])...)
	return command.Run(u.t, u.options, args...).Exits(u.t, command.ExitOK)
}

// A store is enough for the daily work, and the suggested commands work as they are printed.
func TestByFlags(t *testing.T) {
	t.Parallel()
	for name, isS3 := range map[string]bool{"directory": false, "s3": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: isS3})
			u := newFlagUser(s)
			s.put(1, 3)
			advice := u.run("status", "prod").Exits(t, 2)
			if isS3 {
				advice = u.run("backup", "prod").Exits(t, command.ExitRefused)
			}
			u.follow(advice, "backup")

			serve := u.start("serve", "prod")
			serve.WaitStderr(t, "will delete nothing")
			serve.WaitStderr(t, "saving every change")
			u.run("backup", "prod").Exits(t, command.ExitOK) // serve needs none if the first is of the same second
			etcdtest.Put(t, s.Client(t), "/app/01", "wrong")
			until(t, "a captured change", func() bool { return strings.Contains(u.run("status").Stdout, "no unsaved") })
			serve.Signal(t, syscall.SIGTERM)
			serve.Wait(t).Exits(t, command.ExitOK)

			u.follow(u.run("drill").Exits(t, command.ExitOK, "of prod: restore proven", "and 1 later revision"), "drills show")
			written := u.run("restore-keys", "prod", "--key", "/app/01", "--overwrite", "--at", "4", "--yes")
			u.follow(written.Exits(t, command.ExitOK, "1 of 1 key written"), "restore-keys").
				Exits(t, command.ExitOK, "1 of 1 key written")

			const keep = "last=1,minimum=1,delete_after=0s"
			u.run("expire", "--keep", keep).Exits(t, command.ExitUsage, "has backups of prod")
			u.run("expire", "prod").Exits(t, command.ExitOK, "every backup of prod is kept")
			u.run("expire", "prod", "--keep", keep).Exits(t, command.ExitOK, "deleted  no rule keeps it")
			u.start("serve", "prod", "--schedule", "@every 2s", "--keep", keep).WaitStderr(t, "deleted backup")
		})
	}
}

// If the newest backup is damaged, the suggested commands reach the older backup without a configuration.
func TestDamagedBackupByFlags(t *testing.T) {
	t.Parallel()
	for verb, flags := range map[string][]string{"drill": nil, "restore": {"--data-dir", "new"}} {
		t.Run(verb, func(t *testing.T) {
			s := newSingleSite(t)
			u := newFlagUser(s)
			var older, newest taken
			s.put(1, 3)
			u.run("backup", "prod", "-o", "json").Exits(t, command.ExitOK).Decode(t, &older)
			s.put(4, 6)
			u.run("backup", "prod", "-o", "json").Exits(t, command.ExitOK).Decode(t, &newest)
			s.lose()

			path := filepath.Join(u.options.Dir, u.store, "prod", newest.Data.Key)
			data := read(t, path)
			write(t, path, flip(data, len(data)/2))

			failed := u.run(verb, flags...).Exits(t, command.ExitVerify)
			u.follow(failed, verb).Exits(t, command.ExitOK, older.ID)
		})
	}
}

// Other machines read a manifest, so only the terminal gets the flags of the call.
func TestStoredAdviceHasNoFlags(t *testing.T) {
	s := newSingleSite(t)
	u := newFlagUser(s)
	s.put(1, 9)
	u.run("backup", "prod").Exits(t, command.ExitOK)
	s.lose()
	s.Start(t)

	var empty taken
	printed := u.run("backup", "prod", "-o", "json").Exits(t, command.ExitOK, "lines accept", " --store ")
	printed.Decode(t, &empty)

	dir := filepath.Dir(filepath.Join(u.options.Dir, u.store, "prod", empty.Data.Key))
	manifest := string(read(t, filepath.Join(dir, "manifest.json")))
	if !strings.Contains(manifest, "lines accept") || strings.Contains(manifest, "--store") {
		t.Errorf("the manifest must have the advice without --store:\n%s", manifest)
	}
}

// The advice of status ends the alarm about an empty start.
func TestEmptyStartByFlags(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	u := newFlagUser(s)
	s.put(1, 9)
	u.run("backup").Exits(t, command.ExitOK)

	s.lose()
	s.Start(t)
	u.run("backup").Exits(t, command.ExitOK)
	u.run("status", "-o", "json").Exits(t, 2, `"name": "--store"`)
	u.run("repair").Exits(t, command.ExitRefused, "--data-dir DIR")

	serve := u.start("serve")
	serve.WaitStderr(t, "the service is running")
	address := regexp.MustCompile(`address=(\S+)`).FindStringSubmatch(serve.Stderr.String())[1]
	until(t, "advice with --store on the status page", func() bool {
		answer, err := http.Get("http://" + address)
		if err != nil {
			return false
		}
		defer answer.Body.Close()
		page, err := io.ReadAll(answer.Body)
		return err == nil && strings.Contains(string(page), " --store file://")
	})
	serve.Kill(t)

	u.follow(u.run("status").Exits(t, 2), "lines accept")
	s.put(1, 1) // a restore would ask before it installs an empty backup
	u.follow(u.run("status").Exits(t, checkWarning, "two histories"), "backup")
	u.run("status").Exits(t, command.ExitOK)
}

// Flags change nothing in the backups of a configuration, whichever version has taken them.
func TestFlagsRefuseConfiguredBackups(t *testing.T) {
	t.Parallel()
	for _, commit := range append(command.Releases(), "") {
		t.Run(cmp.Or(commit, "this version"), func(t *testing.T) {
			t.Parallel()
			taker := program
			if commit != "" {
				taker = command.AtCommit(t, commit)
			}
			s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, plain: true})
			s.program = taker
			s.backup()

			u := flagUser{t: t, store: s.storeDir(), url: s.endpoints[0], options: command.Options{Dir: t.TempDir()}}
			u.run("backup", "dcs", "--spool-dir", s.spool).Exits(t, command.ExitOK) // which must not hide the first
			before := s.objects()
			u.run("serve", "dcs", "--spool-dir", s.spool).Exits(t, command.ExitRefused, "a configuration file")
			u.run("expire", "dcs", "--keep", "last=1,minimum=1").Exits(t, command.ExitRefused, "a configuration file")
			if after := s.objects(); !slices.Equal(before, after) {
				t.Errorf("the store had %q, and has %q", before, after)
			}
		})
	}
}

// Flags do not weaken encryption, and delete nothing after init has adopted their backups.
func TestFromFlagsToInit(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	u := newFlagUser(s)
	recipient := "--recipient=" + s.key.Recipient().String()
	u.run("backup", recipient).Exits(t, command.ExitOK)
	u.run("serve").Exits(t, command.ExitRefused, "--recipient", "--unencrypted")
	u.run("drill").Exits(t, command.ExitDecrypt, "--identity-file")

	serve := u.start("serve", recipient, "--schedule", "@every 2s", "--keep", "last=100")
	serve.WaitStderr(t, "stored backup")
	u.options.Env = append(u.options.Env, "REQUORUM_CONFIG=own.yaml")
	initialized := u.run("init", "default", "--encrypt")
	if !strings.Contains(initialized.Stderr, "wrote own.yaml") {
		t.Errorf("REQUORUM_CONFIG is ignored: %s", initialized)
	}
	serve.WaitStderr(t, "this job deletes none")
}
