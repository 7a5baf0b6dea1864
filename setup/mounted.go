package setup

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/file"
)

// This file decides about the key mounted of a directory, which keeps backups out of an empty mount point.

// FindMountedStores records which stores of the draft are directories on a separate disk or share.
func (d *Draft) FindMountedStores(ctx context.Context) error {
	for _, url := range d.Stores {
		store, err := config.ParseStoreURL(url)
		if err != nil {
			return err
		}
		if store.File == nil {
			continue
		}

		dir := absolute(store.File.Path)
		isSeparate, err := disk.CallTimed(ctx, disk.NewTimedDir(dir), func() (bool, error) {
			return isOnSeparateDisk(dir), nil
		})
		if err != nil {
			return err
		}
		if isSeparate && !seemsUnmounted(ctx, dir) {
			d.mounted = append(d.mounted, url)
		}
	}
	return nil
}

// isOnSeparateDisk is [disk.IsOnSeparateDisk] for the place where a store is, or would be created.
func isOnSeparateDisk(dir string) bool {
	target, err := filepath.EvalSymlinks(dir)
	if errors.Is(err, fs.ErrNotExist) {
		target, err = filepath.EvalSymlinks(filepath.Dir(dir))
	}
	return err == nil && disk.IsOnSeparateDisk(target)
}

// seemsUnmounted reports whether a directory is refused now if it has the key mounted.
func seemsUnmounted(ctx context.Context, dir string) bool {
	store, err := file.New(file.Options{Dir: dir, Mounted: true})
	if err != nil {
		return false
	}

	for _, err := range store.List(ctx, storage.ProbeKey, "") {
		return errors.Is(err, storage.ErrNoBucket)
	}
	return false
}

// dropMountedOfCopy removes the key mounted from a recovered store if the backup was found at its path, but on the
// system's disk. The key has kept backups from being written there, so the operator has copied them.
func (r recovery) dropMountedOfCopy(ctx context.Context, top map[string]any) {
	given := onlyDirectory(r.source.Config)
	if given == nil {
		return
	}
	dir := string(given.File.Path)

	stores, _ := top["stores"].(map[string]any)
	for _, store := range stores {
		kinds, _ := store.(map[string]any)
		keys, _ := kinds["file"].(map[string]any)
		if keys["path"] != dir || keys["mounted"] != true {
			continue
		}

		if seemsUnmounted(ctx, dir) {
			delete(keys, "mounted")
			r.note("%s is on no separate disk here, so its store loses `mounted: true`. If it is a copy, the original "+
				"can have newer backups", message.SafeLine(dir))
		}
	}
}

// keepMounted gives the key mounted to the only store in raw, which replaces one with that key, if its directory is on
// a separate disk, too.
func (r recovery) keepMounted(ctx context.Context, raw json.RawMessage) (json.RawMessage, error) {
	dir := string(onlyDirectory(r.source.Config).File.Path)
	if !isOnSeparateDisk(dir) || seemsUnmounted(ctx, dir) {
		return raw, nil
	}

	return config.Amend(raw, func(top, _ map[string]any) {
		stores, _ := top["stores"].(map[string]any)
		for _, store := range stores {
			kinds, _ := store.(map[string]any)
			if keys, isDirectory := kinds["file"].(map[string]any); isDirectory {
				keys["mounted"] = true
			}
		}
	})
}
