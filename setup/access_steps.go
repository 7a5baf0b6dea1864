package setup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/file"
)

// An accessStep is what one of the two accounts does in a directory.
type accessStep int

const (
	stepCreate accessStep = iota // create the directory
	stepBackUp                   // write as a backup does, and read what the cluster has there

	// These work in a scratch directory, in this order.
	stepWrite  // the user writes an object
	stepAnswer // root reads it, and writes another
	stepRead   // the user reads that
	stepRemove // the user removes the directory
)

const usersKey, rootsKey = "user/object", "root/object"

// An accessRequest is a step in a directory.
type accessRequest struct {
	Dir  sharedDir
	Step accessStep
}

// perform takes the step as the user of this process. Every wait has a limit.
func (r accessRequest) perform(ctx context.Context) error {
	s, err := file.New(file.Options{Dir: r.Dir.Path, Mounted: r.Dir.Mounted})
	if err != nil {
		return err
	}

	switch r.Step {
	case stepCreate:
		_, err := s.Now(ctx) // it needs the directory, and stores nothing
		return err
	case stepBackUp:
		if err := s.Probe(ctx, 0); err != nil || r.Dir.Cluster == "" {
			return err
		}
		return readFirst(ctx, s, r.Dir.Cluster+"/")
	case stepWrite:
		return write(ctx, s, usersKey)
	case stepAnswer:
		if err := read(ctx, s, usersKey); err != nil {
			return err
		}
		return write(ctx, s, rootsKey)
	case stepRead:
		return read(ctx, s, rootsKey)
	case stepRemove:
		return disk.NewTimedDir(r.Dir.Path).Do(ctx, func() error { return os.RemoveAll(r.Dir.Path) })
	}
	return fmt.Errorf("step %d is unknown", r.Step)
}

func write(ctx context.Context, s storage.Store, key string) error {
	_, err := s.Put(ctx, key, strings.NewReader(key))
	return err
}

// read reads the first byte of an object.
func read(ctx context.Context, s storage.Store, key string) error {
	body, err := s.Get(ctx, key, 0)
	if err != nil {
		return err
	}
	defer body.Close()

	_, err = io.Copy(io.Discard, io.LimitReader(body, 1))
	return err
}

// readFirst reads the first object with a prefix, if there is one.
func readFirst(ctx context.Context, s storage.Store, prefix string) error {
	for o, err := range s.List(ctx, prefix, "") {
		if err != nil {
			return err
		}
		if err := read(ctx, s, o.Key); !errors.Is(err, fs.ErrNotExist) { // else it has just expired
			return err
		}
	}
	return nil
}
