package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/requorum/requorum/agents/agentstest"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/storage/storagetest"
)

const screenColumns = 80

// varyingOnScreens is applied after [varying].
var varyingOnScreens = []struct{ pattern, by string }{
	{`\bl[0-9a-z]{11}\b`, "lID"}, {`\b[0-9a-f]{12,16}\b`, "HEX"}, {`\b(\d+[sm])+\b`, "AGE"}, {`\b\d{10}\b`, "N"},
	{`\b3\.\d\.\d+`, "N"}, {`,\s+request\s+\w+`, ""}, {`(?m)^(So far|waiting).*\n(  .*\n)*`, ""},
	{`age1\w+`, "KEY"},
}

// A recording has the screens of a person at a site, by their commands.
type recording struct {
	*site
	screens map[string]string
}

// TestScreens compares the commands of the short help, in success and in their most common failures, with
// testdata/screens. It follows the commands that they suggest.
func TestScreens(t *testing.T) {
	r := &recording{site: newSingleSite(t), screens: map[string]string{}}
	server := storagetest.StartS3(t, storagetest.S3Options{})
	bucket := func(name string) string {
		return fmt.Sprintf("s3://%s?endpoint=%s&region=us-east-1&path_style=true", name, server.Endpoint)
	}
	r.env = append(server.Environ(), "NO_BUCKET="+bucket("typo"), "BUCKET="+bucket("backups"), "ETCD="+r.endpoints[0],
		"SPOOL=--spool-dir spool --allow-tmpfs-spool", "REQUORUM_DETAIL=", "TERM=dumb", "TZ=UTC",
		"PATH="+filepath.Dir(r.program)+":"+os.Getenv("PATH"))

	r.put(1, 3)
	r.recordFirstDay()
	r.recordMistakes()
	r.recordRestores()
	r.recordOutage()
	r.recordDataDir()

	for verb, got := range r.screens {
		// Paths and durations differ in length, and so move the ends of lines.
		name := filepath.Join("screens", verb)
		want, _ := os.ReadFile(filepath.Join("testdata", name+".golden")) // Golden reports a missing file
		if !slices.Equal(strings.Fields(got), strings.Fields(string(want))) {
			agentstest.Golden(t, name, got)
		}
	}
}

func (r *recording) recordFirstDay() {
	r.show("requorum init -c new.yaml --endpoints $ETCD </dev/null", command.ExitUsage)
	r.show("requorum init -c new.yaml --endpoints $ETCD --store $NO_BUCKET --encrypt", command.ExitUsage)
	r.show("requorum init -c new.yaml --endpoints $ETCD --store other --encrypt $SPOOL", command.ExitOK)

	r.show("requorum show", command.ExitNothing)
	r.follow(r.show("requorum list", command.ExitOK))
	for _, verb := range []string{"list", "show", "drill", "check", "repair"} {
		r.show("requorum "+verb, command.ExitOK)
	}
}

func (r *recording) recordMistakes() {
	const wrongSecret = "AWS_SECRET_ACCESS_KEY=wrong "
	r.show("cd other; requorum backup --endpoints $ETCD --store $NO_BUCKET $SPOOL", command.ExitError)
	r.show("cd other; "+wrongSecret+"requorum backup --endpoints $ETCD --store $BUCKET $SPOOL", command.ExitError)
	r.show(wrongSecret+"requorum check --endpoints $ETCD --store $BUCKET", checkUnknown)
	r.show("requorum list --store $NO_BUCKET", command.ExitError)

	r.show("cd other; requorum list", command.ExitUsage)
	r.show("cd other; requorum check", checkUnknown)
	r.show("requorum repair prod", command.ExitUsage)
	r.follow(r.show("requorum show dcs bzzzz", command.ExitNothing))
	r.follow(r.show("requorum show prod --store store", command.ExitNothing))
	r.show("requorum drill --at teatime", command.ExitUsage)
	r.show("requorum rollback dcs", command.ExitNothing)
}

func (r *recording) recordRestores() {
	etcdtest.Delete(r.t, r.Client(r.t), "/app/02")
	r.show("requorum restore-keys dcs", command.ExitUsage)
	r.show("requorum restore-keys dcs /app/ -y", command.ExitOK)
	r.show("requorum restore-keys dcs /app/typo -y", command.ExitOK)
	r.follow(r.follow(r.show("requorum restore-keys /app/02 -y", command.ExitUsage)))

	r.follow(r.show("requorum restore dcs -y", command.ExitRefused))
	r.show("requorum rollback dcs </dev/null", command.ExitUsage)
	r.follow(r.show("requorum rollback -y", command.ExitUsage))
}

func (r *recording) recordOutage() {
	r.lose()
	r.show("requorum init -c third.yaml --endpoints $ETCD --store third --encrypt", command.ExitError)
	r.show("requorum restore-keys dcs /app/02 -y", command.ExitError)
	r.show(lastLine(r.show("requorum backup", command.ExitError)), checkCritical)
	r.show("requorum restore dcs --at 2020-01-01", command.ExitNothing)
	r.show("requorum restore --store store", command.ExitUsage)
	r.show("requorum check --store store --endpoints $ETCD", checkCritical)
	r.show("requorum restore --data-dir other", command.ExitRefused)

	r.typed("requorum repair --plan 2>&1 | true", command.ExitOK)
	if traces, _ := filepath.Glob(filepath.Join(r.spool, "hangup-*")); len(traces) > 0 {
		r.t.Errorf("a plan whose reader has ended left %q", traces)
	}

	r.typed("mv age.key kept.key", command.ExitOK)
	r.show("requorum repair --yes", command.ExitUsage)
	r.typed("requorum keygen -f age.key", command.ExitOK)
	r.show("requorum repair --yes", command.ExitDecrypt)
	r.typed("mv age.key wrong.key && mv kept.key age.key", command.ExitOK)
	r.follow(r.show("requorum repair </dev/null", command.ExitUsage))

	r.show("requorum drill --at 2020-01-01", command.ExitNothing)
	r.show("requorum drill --endpoints $ETCD --store store --identity-file wrong.key $SPOOL", command.ExitDecrypt)
	r.typed("mv age.key kept.key", command.ExitOK)
	r.show("requorum drill", command.ExitUsage)
	r.typed("mv kept.key age.key", command.ExitOK)
}

func (r *recording) recordDataDir() {
	r.show("requorum restore --data-dir data --plan --at 2020-01-01", command.ExitNothing)
	r.show("requorum restore --data-dir data", command.ExitRefused)
}

// call matches a command of requorum up to the end of its line, and has its verb as a group.
var call = regexp.MustCompile(`requorum (?:-c \S+ )?([a-z-]+).*`)

// follow runs the command that ends a screen, which must succeed.
func (r *recording) follow(screen string) string {
	r.t.Helper()
	line := call.FindString(lastLine(screen))
	if line == "" {
		r.t.Fatalf("no command ends the screen:\n%s", screen)
	}
	return r.show(line, command.ExitOK)
}

// show runs a line on a terminal, records the screen, and returns it.
func (r *recording) show(line string, code int) string {
	r.t.Helper()
	device, shown := command.OpenScreen(r.t, screenColumns)
	result := command.Run(r.t, command.Options{Dir: r.dir, Env: r.env},
		"sh", "-c", `exec <"$0" >"$0" 2>&1; `+line, device.Name())
	screen := shown()
	if result.Code != code {
		r.t.Errorf("%s: exit code %d, want %d:\n%s", line, result.Code, code, screen)
	}

	for l := range strings.SplitSeq(screen, "\n") {
		isUnbreakable := strings.HasPrefix(strings.TrimSpace(l), "requorum ") || len(strings.Fields(l)) == 1
		if utf8.RuneCountInString(l) > screenColumns && !isUnbreakable {
			r.t.Errorf("%s prints a line that does not fit: %s", line, l)
		}
	}

	text := strings.ReplaceAll("$ "+line+"\n"+screen+"\n", r.dir, "/HERE")
	for _, v := range slices.Concat(varying, varyingOnScreens) {
		text = regexp.MustCompile(v.pattern).ReplaceAllString(text, v.by)
	}
	r.screens[call.FindStringSubmatch(line)[1]] += text
	return screen
}
