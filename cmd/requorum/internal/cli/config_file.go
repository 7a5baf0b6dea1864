package cli

import (
	"errors"

	"github.com/requorum/requorum/config"
)

// ReadableConfig is [config.Readable] for the file of this call.
func (a *App) ReadableConfig() *config.Config { return config.Readable(a.ConfigFile) }

// CommandPrefix is [config.CommandPrefix] for the file of this call.
func (a *App) CommandPrefix() string { return config.CommandPrefix(a.ConfigFile) }

// UseEnvironment is [config.UseEnvironment]. It prints a warning once, so the error is [config.Problems].
func (a *App) UseEnvironment(configFile string) error {
	err := config.UseEnvironment(configFile)
	if errors.As(err, new(config.Problems)) {
		return err
	}
	if err != nil && !a.repeats(err.Error()) {
		a.PrintNote("warning: %v", err)
	}
	return nil
}
