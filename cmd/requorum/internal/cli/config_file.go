package cli

import (
	"errors"
	"os"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
)

// ReadableConfig returns what can be read of the configuration. Without a file, it is empty.
func (a *App) ReadableConfig() *config.Config {
	if path, err := config.Find(a.ConfigFile); err == nil {
		if cfg, _ := config.Load(path, os.LookupEnv); cfg != nil {
			return cfg
		}
	}
	return &config.Config{}
}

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

// CommandPrefix returns how commands that use the new configuration begin.
func (a *App) CommandPrefix() string {
	if found, _ := config.Find(""); found == a.ConfigFile {
		return "requorum "
	}
	return message.QuoteCommand("requorum", "-c", a.ConfigFile) + " "
}
