package wiring

import (
	"context"

	"github.com/requorum/requorum/internal/sys/notice"
)

// ShowNotice prints what a store reports on the way. A command prints each text once. The service logs every wait.
func (env *Env) ShowNotice(kind notice.Kind, text string) {
	if kind == notice.Waiting && env.Logger != nil {
		env.Logger.Warn(text)
		return
	}
	if _, isRepeated := env.diskWarnings.LoadOrStore(text, true); isRepeated {
		return
	}

	if kind == notice.Waiting {
		env.PrintWait(text)
	} else {
		env.Log().Warn(text)
	}
}

// MissingDisks returns a warning for each store of the cluster whose disk is not mounted.
func MissingDisks(t *Target) (warnings []string) {
	for _, name := range t.Cluster.Stores {
		warning := t.Config.Stores[name].DescribeMissingDisk(context.Background()) // which has a limit
		if warning != "" {
			warnings = append(warnings, warning)
		}
	}
	return warnings
}
