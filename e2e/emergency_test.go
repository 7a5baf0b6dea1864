package e2e

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// runElsewhere has the commands of README and of the emergency pages that another test runs as they are printed.
var runElsewhere = map[string][]string{
	"TestReadme": {"requorum init --store 's3://backups/etcd?region=eu-central-1' --encrypt", "requorum repair"},
	"TestFirstScreen": {
		"recipient=$(requorum keygen)",
		"requorum backup --store URL --recipient $recipient",
		"requorum serve --store URL --recipient $recipient --keep within=1d,hourly=48,daily=14",
		"requorum drill --store URL --identity-file requorum.key",
		"requorum restore --store URL --identity-file requorum.key --data-dir DIR",
	},
	"TestInstallations in e2e/hosts": {"apt-get install ./requorum_*.deb"},
}

// onlyParsed has the commands that cannot run in this package, by what they need. TestCommandsOfTheManual in
// cmd/requorum parses the flags that they give to requorum.
var onlyParsed = map[string][]string{
	"a clone, in which they build and test": {
		"make demo",
		"make test",
		"make deb && sudo apt install ./dist/requorum_*_$(dpkg --print-architecture).deb",
	},
	"the package under systemd": {"requorum init --share-secrets --daily-check"},
	"Kubernetes": {
		"kubectl -n db create job requorum-restore --from cronjob/requorum-restore",
		"kubectl -n db wait job/requorum-restore --for 'jsonpath={.status.ready}=1' --timeout 5m",
		"kubectl -n db exec -it job/requorum-restore -- /requorum restore",
		"kubectl -n db delete job requorum-restore",
	},
}

var (
	fencedBlock     = regexp.MustCompile("(?ms)^ *```(\\w*)\n(.*?)^ *```$")
	inlineCommand   = regexp.MustCompile("`(requorum\\s[^`]+)`")
	trailingComment = regexp.MustCompile(`\s#.*`)
	enteredCommand  = regexp.MustCompile("(?m)^\\s*(?:code=\\d+ )?enter(?: '([^']+)'| \"([^\"]+)\"|\\(`([^`]+)`)")
)

// onOneLine returns a command without continuations, and with one space between its words.
func onOneLine(line string) string {
	return strings.Join(strings.Fields(strings.ReplaceAll(line, "\\\n", "")), " ")
}

// printedCommands returns the commands of a page, each on one line and without its comment. They are the lines of its
// blocks (in a block of output, those after a prompt), and the calls of requorum in its text.
func printedCommands(page string) (all []string) {
	add := func(line string) {
		if line = onOneLine(trailingComment.ReplaceAllString(line, "")); line != "" {
			all = append(all, line)
		}
	}
	for _, block := range fencedBlock.FindAllStringSubmatch(page, -1) {
		isOutput := block[1] == "text" || block[1] == "console"
		for line := range strings.Lines(strings.ReplaceAll(block[2], "\\\n", "")) {
			if line, hasPrompt := strings.CutPrefix(line, "$ "); hasPrompt || !isOutput {
				add(line)
			}
		}
	}
	for _, found := range inlineCommand.FindAllStringSubmatch(fencedBlock.ReplaceAllString(page, ""), -1) {
		add(found[1])
	}
	return all
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(pattern)
	if err != nil || len(paths) == 0 {
		t.Fatalf("no file matches %s: %v", pattern, err)
	}
	return paths
}

// Each command of README and of the emergency pages is run as it is printed, or else is declared and parsed.
func TestEveryPrintedCommandIsRun(t *testing.T) {
	var covered []string
	for _, story := range append(glob(t, "testdata/manual/*.sh"), "emergency_test.go") {
		for _, found := range enteredCommand.FindAllStringSubmatch(string(read(t, story)), -1) {
			covered = append(covered, onOneLine(strings.Join(found[1:], "")))
		}
	}
	for _, lines := range runElsewhere {
		covered = append(covered, lines...)
	}
	rules := string(read(t, "../Makefile")) + string(read(t, "../deploy/release.mk"))
	for _, line := range slices.Concat(slices.Collect(maps.Values(onlyParsed))...) {
		covered = append(covered, line)
		tool(t, "sh", "-nc", line)
		if words := strings.Fields(line); words[0] == "make" && !strings.Contains(rules, "\n"+words[1]+":") {
			t.Errorf("%s: there is no such target", line)
		}
	}

	var printed []string
	for _, page := range append(glob(t, "../docs/emergency/*.md"), "../README.md") {
		for _, line := range printedCommands(string(read(t, page))) {
			if printed = append(printed, line); !slices.Contains(covered, line) {
				t.Errorf("%s: no test runs this command; enter it in a story of testdata/manual: %s", page, line)
			}
		}
	}
	for _, line := range covered {
		if !slices.Contains(printed, line) {
			t.Errorf("no page has this command any more: %s", line)
		}
	}
}

const storyFunctions = "testdata/manual/shell.sh"

// The commands of the emergency pages work in the situations that the pages describe. Each story has its own network
// and processes.
func TestEmergencyStories(t *testing.T) {
	t.Parallel()
	for _, story := range glob(t, "testdata/manual/*.sh") {
		if story == storyFunctions {
			continue
		}
		name := strings.TrimSuffix(filepath.Base(story), ".sh")
		t.Run(name, func(t *testing.T) {
			if name == "patroni" {
				need.Tier(t, need.Nightly)
				need.Programs(t, "patroni", "psql")
			}
			need.Programs(t, "pgrep")
			t.Parallel()
			script := fmt.Sprintf("%s\n%s\necho The end", read(t, storyFunctions), read(t, story))
			shown, _ := runInTerminal(t, script, "")
			shows(t, shown, "The end\n")
		})
	}
}

// The commands of docs/emergency/undelete.md bring objects back. The API server is imitated.
func TestUndeletePage(t *testing.T) {
	t.Parallel()
	need.Programs(t, "bash", "script")
	const (
		shop, conf = "/api/v1/namespaces/shop", "/api/v1/namespaces/shop/configmaps/conf"
		web        = "/api/v1/namespaces/shop/deployments/web"
		record     = "secrets/shop/sh.helm.release.v1.web.v1"
		ofWeb      = `,"annotations":{"meta.helm.sh/release-name":"web","meta.helm.sh/release-namespace":"shop"}`
	)
	s := newKubernetesSite(t)
	s.putObject("namespaces/shop", "", "")
	s.putObject("configmaps/shop/conf", "", `,"data":{"mode":"good"}`)
	s.putObject("deployments/shop/web", ofWeb, "")
	s.putObject(record, `,"labels":{"owner":"helm","status":"deployed"}`, "")
	before := s.backup().ID

	api := &recorder{objects: map[string]string{"/api/v1/namespaces/kube-system": object("")}}
	flags := api.serve(s)
	o := command.Options{Dir: s.dir, Env: []string{"HOME=" + s.dir, "KUBECONFIG=" + flags[len(flags)-1]}}
	here := strings.NewReplacer("requorum kube", program+" kube", `"2h ago"`, before, "15:10", before,
		"'s3://backups?region=eu-central-1'", s.storeDir()+" --allow-tmpfs-spool",
		"requorum.key", filepath.Join(s.dir, "age.key"))
	functions := s.file("shell.sh", string(read(t, storyFunctions)))
	enter := func(line string, answers ...string) command.Result {
		t.Helper()
		call := []string{"bash", "-c", `source "$0"; enter "$@"`, functions, here.Replace(line)}
		return command.Run(t, o, append(call, answers...)...).Exits(t, command.ExitOK)
	}
	// takeBack fails the test unless the objects exist, and then removes them for the next command.
	takeBack := func(paths ...string) {
		t.Helper()
		for _, path := range paths {
			if api.get(path) == "" {
				t.Errorf("%s is not back", path)
			}
			api.put(path, "")
		}
	}

	s.putObject("configmaps/shop/conf", "", `,"data":{"mode":"wrong"}`)
	api.put(shop, `{"metadata":{"uid":"shop"}}`)
	api.put(conf, `{"apiVersion":"v1","kind":"Any","metadata":{"name":"conf","uid":"conf"},"data":{"mode":"wrong"}}`)
	enter(`requorum kube log -n shop --since 1h`).Exits(t, command.ExitOK, "conf")
	enter(`requorum kube diff cm -n shop --at "2h ago"`).Exits(t, command.ExitOK, "wrong")
	enter(`requorum kube undelete configmap/conf -n shop --overwrite`, "dcs")
	if got := api.get(conf); !strings.Contains(got, "good") {
		t.Errorf("the ConfigMap is %s", got)
	}

	s.putObject(record, `,"labels":{"owner":"helm","status":"uninstalling"}`, "")
	s.deleteObject("deployments/shop/web")
	s.deleteObject(record)
	enter(`requorum kube undelete release/web -n shop`, "dcs")
	takeBack(web, shop, conf)

	s.deleteObject("configmaps/shop/conf")
	s.deleteObject("namespaces/shop")
	enter(`requorum kube undelete namespace/shop`, "dcs")
	takeBack(shop)
	enter(`requorum kube undelete namespace/shop --at 15:10`, "dcs")
	takeBack(web, conf)

	// The laptop has no configuration. The variable keeps it away from the usual port of this machine.
	s.backup()
	o.Dir, o.Env = t.TempDir(), append(o.Env, "ETCDCTL_ENDPOINTS="+s.Endpoints()[0])
	enter(`requorum kube undelete release/web -n shop \
		--store 's3://backups?region=eu-central-1' --identity-file requorum.key`, "dcs")
	takeBack(web)
}
