package cli

import (
	"errors"
	"os"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/process"
)

// UseEnvironment gives this process the variables of a configuration, unless its shell has set them. It must be called
// before the first request, because Go reads the variables of proxies once. The error is [config.Problems].
func (a *App) UseEnvironment(configFile string) error {
	saved, err := config.ReadEnvironment(configFile)
	if errors.As(err, new(config.Problems)) {
		return err
	}
	if err != nil && !a.repeats(err.Error()) {
		a.PrintNote("warning: %v", err)
	}

	file, unset := config.EnvironmentFile(configFile), saved.Beside(os.Getenv)
	isUnit := os.Getenv("INVOCATION_ID") != ""
	for name, value := range saved {
		_, isUnset := unset[name]
		isLoadedBySystemd := isUnit && os.Getenv(name) == value
		if isUnset || isLoadedBySystemd {
			process.LoadEnv(name, value, file)
		}
	}
	return nil
}

// ReadableConfig is [config.Readable] for the file of this call.
func (a *App) ReadableConfig() *config.Config { return config.Readable(a.ConfigFile) }

// CommandPrefix is [config.CommandPrefix] for the file of this call.
func (a *App) CommandPrefix() string { return config.CommandPrefix(a.ConfigFile) }
