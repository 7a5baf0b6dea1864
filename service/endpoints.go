package service

import (
	"context"
	"errors"
	"io/fs"
	"slices"
	"time"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// An endpointWatch tells wrong endpoints from an outage, as long as no endpoint has ever answered.
type endpointWatch struct {
	repo        *repository.Repository
	typed       []string
	hasAnswered bool

	isLookedUp  bool
	areUnproven bool // no backup shows that the endpoints are right
}

// update adds to the problem of a lost quorum that the endpoints may be its cause.
func (w *endpointWatch) update(ctx context.Context, out *Observation, o diagnosis.Survey) {
	w.hasAnswered = w.hasAnswered || o.Answered()
	if w.hasAnswered || !out.Down {
		return
	}

	if !w.isLookedUp {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // a store that hangs must not delay the alert
		defer cancel()
		manifest, err := history.Load(ctx, w.repo).LatestManifest(ctx)
		w.isLookedUp, w.areUnproven = true, errors.Is(err, fs.ErrNotExist) || err == nil && !w.areIn(manifest)
	}
	for i, p := range out.Problems {
		if w.areUnproven && p.Name == check.ProblemQuorum {
			out.Problems[i].First = "check the endpoints: none has answered yet, and no backup shows that they are right"
		}
	}
}

// areIn reports whether a backup names one of the endpoints.
func (w *endpointWatch) areIn(manifest catalog.Manifest) bool {
	isTyped := func(u string) bool { return slices.Contains(w.typed, u) }
	return manifest.Member != nil && isTyped(manifest.Member.Endpoint) ||
		slices.ContainsFunc(manifest.Members, func(m catalog.Member) bool {
			return slices.ContainsFunc(m.ClientURLs, isTyped)
		})
}
