package main

import (
	"os"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/text/safetext"
)

// configured returns what can be read of the configuration. Without a file, it is empty.
func (a *app) configured() *config.Config {
	if path, err := config.Find(a.configFile); err == nil {
		if cfg, _ := config.Load(path, os.LookupEnv); cfg != nil {
			return cfg
		}
	}
	return &config.Config{}
}

// commandPrefix returns how commands that use the new configuration begin.
func (a *app) commandPrefix() string {
	if found, _ := config.Find(""); found == a.configFile {
		return "requorum "
	}
	return safetext.Command("requorum", "-c", a.configFile) + " "
}
