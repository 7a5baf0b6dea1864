package setup

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
)

// This file tries out the rights in a bucket other than those to list and to write.

// pathsIn returns the folders of the clusters that use a store, each with a slash at its end.
func pathsIn(cfg *config.Config, store string) (paths []string) {
	for _, cl := range cfg.Sorted() {
		if slices.Contains(cl.Stores, store) {
			paths = append(paths, cmp.Or(cl.Path, cl.Name)+"/")
		}
	}
	return paths
}

// mayRecord reports whether a store accepts the records of a cluster at one of the paths.
func mayRecord(ctx context.Context, s storage.Store, paths []string) bool {
	p, ok := s.(interface {
		ProbeAt(ctx context.Context, key string) error
	})
	return ok && slices.ContainsFunc(paths, func(path string) bool {
		return p.ProbeAt(ctx, path+catalog.RunsPrefix+storage.ProbeKey) == nil
	})
}

// probeConfirmation returns the error with which backups would fail after their upload, because the server confirms no
// checksum and the credentials may not read a database back. It returns nil if that is unknown.
func probeConfirmation(ctx context.Context, s storage.Store, paths []string) error {
	isDenied := func(key string) bool { return errors.Is(storage.ProbeRead(ctx, s, key), storage.ErrDenied) }
	database := catalog.NewSnapshot(catalog.NewID(catalog.KindLine), time.Now(), 1, true).DataKey()

	// Both keys are missing. Some servers deny every request for a missing key, and then a denial proves nothing.
	isUnreadable := func(path string) bool {
		return isDenied(path+database) && !isDenied(path+catalog.LinesPrefix+storage.ProbeKey)
	}
	if !slices.ContainsFunc(paths, isUnreadable) {
		return nil
	}
	return storage.ProbeWriteOnly(ctx, s)
}

// warnSweepDenied names the optional rights with which expire removes unfinished uploads, if the credentials lack one.
// It follows [storage.Probe], whose upload remains if it may not be aborted.
func (sp storeProbe) warnSweepDenied(ctx context.Context, name string, s storage.Store) {
	sweeper := storage.AsSweeper(s)
	for u, err := range sweeper.Unfinished(ctx, storage.ProbeKey) {
		rights := "rights s3:ListBucketMultipartUploads and s3:AbortMultipartUpload"
		if err == nil {
			rights, err = "right s3:AbortMultipartUpload", sweeper.Abort(ctx, u)
		}
		if errors.Is(err, storage.ErrSweepDenied) {
			sp.warn("store %s keeps the parts of interrupted uploads: give the optional %s, or remove the parts with a "+
				"lifecycle rule", name, rights)
			return
		}
	}
}
