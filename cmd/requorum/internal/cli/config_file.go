package cli

import (
	"os"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/text/safetext"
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

// CommandPrefix returns how commands that use the new configuration begin.
func (a *App) CommandPrefix() string {
	if found, _ := config.Find(""); found == a.ConfigFile {
		return "requorum "
	}
	return safetext.Command("requorum", "-c", a.ConfigFile) + " "
}
