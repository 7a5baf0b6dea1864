package setup

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// loginVariable matches the variables in /proc/PID/environ by which a process can log in to a store.
var loginVariable = regexp.MustCompile(`(^|\x00)(AZURE_\w+|AWS_(SECRET_ACCESS_KEY|PROFILE|\w+_FILE))=`)

// describeUnshared returns a warning for each store of a cluster whose credentials this process has from its shell,
// while the installed service runs without any. It is no error, because the service may use the role of the machine.
func describeUnshared(ctx context.Context, cfg *config.Config, cl *config.Cluster) (warnings []string) {
	if ServiceFor(cfg.File) == nil {
		return nil
	}
	pid, _ := systemctl(ctx, "show", "--value", "--property=MainPID") // 0 or empty unless the service runs
	environment, err := os.ReadFile("/proc/" + strings.TrimSpace(pid) + "/environ")
	if err != nil || loginVariable.Match(environment) {
		return nil
	}
	for _, name := range cl.Stores {
		if login, err := cfg.Stores[name].FindLogin(ctx); err == nil && login.Source != "" {
			warnings = append(warnings, fmt.Sprintf("store %s was checked with %s, which the service does not have. "+
				"Unless the service uses the role of this machine, it cannot store anything there. To share the "+
				"credentials, run `requorum init %s`", name, message.SafeLine(login.Source), cl.Name))
		}
	}
	return warnings
}

// findShellVariables returns the variables with which this process logs in to the stores of a cluster, if they are not
// saved beside the configuration. A profile is a file, which a new shell reads too.
func findShellVariables(ctx context.Context, cfg *config.Config, cl *config.Cluster) []string {
	saved, _ := config.ReadEnvironment(cfg.File) // the command has read it before
	missing := variables{}
	for _, name := range cl.Stores {
		login, err := cfg.Stores[name].FindLogin(ctx)
		if err != nil || login.Secret.IsZero() || os.Getenv(login.Source) == "" {
			continue
		}
		for name, v := range loginVariables(login).missingIn(saved) {
			if os.Getenv(name) != "" {
				missing[name] = v
			}
		}
	}
	return missing.names()
}
