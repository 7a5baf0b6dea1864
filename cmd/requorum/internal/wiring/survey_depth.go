package wiring

import (
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/archive"
)

// ChooseSurvey is [cluster.Session.ChooseSurvey]. It also lets the commands that monitors repeat cache the manifests.
func (env *Env) ChooseSurvey(command string) {
	env.Session.ChooseSurvey(command)
	if dir, err := os.UserCacheDir(); err == nil && (command == "check" || command == "list") {
		env.Cache = archive.NewPrivateCache(filepath.Join(dir, "requorum", "stores"))
	}
}
