package wiring

import (
	"os"
	"path/filepath"

	"github.com/requorum/requorum/internal/archive"
)

// ChooseSurvey sets how many manifests a command reads when it lists backups with signers. command is its whole path,
// such as "requorum config check". Without this call, every manifest is read from its store.
func (env *Env) ChooseSurvey(command string) {
	switch command {
	case "requorum expire", "requorum verify", "requorum config check", "requorum init", "requorum serve":
		// These delete backups, or look for damage.
	case "requorum check", "requorum list":
		if dir, err := os.UserCacheDir(); err == nil {
			env.Cache = archive.NewPrivateCache(filepath.Join(dir, "requorum", "stores"))
		}
	default:
		env.UsesInventory = true
	}
}
