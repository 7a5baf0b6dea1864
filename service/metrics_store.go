package service

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"iter"
	"time"

	"github.com/requorum/requorum/storage"
)

// Store returns s with counted and timed operations. name is its label. Optional interfaces of s still work.
func (m *metrics) Store(name string, s storage.Store) storage.Store {
	return &measuredStore{s: s, name: name, m: m}
}

type measuredStore struct {
	s    storage.Store
	name string
	m    *metrics
}

// outcome returns the outcome label for an error.
func outcome(err error) string {
	if err == nil {
		return "ok"
	}
	for _, class := range []struct {
		outcome string
		errs    []error
	}{
		{"missing", []error{fs.ErrNotExist}},
		{"exists", []error{storage.ErrExists}},
		{"locked", []error{storage.ErrLocked}},
		{"denied", []error{
			storage.ErrDenied, storage.ErrNoCredentials, storage.ErrAccessKey, storage.ErrSecretKey, storage.ErrExpired,
			storage.ErrClock, storage.ErrCertificate,
		}},
		{"full", []error{storage.ErrFull}},
		{"unreachable", []error{storage.ErrUnreachable}},
		{"cancelled", []error{context.Canceled, context.DeadlineExceeded}},
	} {
		for _, e := range class.errs {
			if errors.Is(err, e) {
				return class.outcome
			}
		}
	}
	return "other"
}

// record counts an operation that began at start.
func (s *measuredStore) record(operation string, start time.Time, err error) {
	s.m.operations.WithLabelValues(s.name, operation, outcome(err)).Inc()
	s.m.seconds.WithLabelValues(s.name, operation).Observe(time.Since(start).Seconds())
}

func (s *measuredStore) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	start := time.Now()
	o, err := s.s.Put(ctx, key, r)
	s.record("put", start, err)
	if err == nil {
		s.m.bytes.WithLabelValues(s.name, "written").Add(float64(o.Size))
	}
	return o, err
}

// Get ends, for its duration, when the caller closes the reader.
func (s *measuredStore) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	start := time.Now()
	r, err := s.s.Get(ctx, key, offset)
	if err != nil {
		s.record("get", start, err)
		return nil, err
	}
	return &measuredReader{ReadCloser: r, s: s, start: start}, nil
}

// measuredReader counts the bytes. Its first Close records the operation.
type measuredReader struct {
	io.ReadCloser
	s      *measuredStore
	start  time.Time
	err    error
	closed bool
}

func (r *measuredReader) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	r.s.m.bytes.WithLabelValues(r.s.name, "read").Add(float64(n))
	if err != nil && err != io.EOF {
		r.err = err
	}
	return n, err
}

func (r *measuredReader) Close() error {
	if !r.closed {
		r.closed = true
		r.s.record("get", r.start, r.err)
	}
	return r.ReadCloser.Close()
}

func (s *measuredStore) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		start := time.Now()
		var failed error
		defer func() { s.record("list", start, failed) }()
		for o, err := range s.s.List(ctx, prefix, after) {
			if err != nil {
				failed = err
			}
			if !yield(o, err) {
				return
			}
		}
	}
}

func (s *measuredStore) Delete(ctx context.Context, key string) error {
	start := time.Now()
	err := s.s.Delete(ctx, key)
	s.record("delete", start, err)
	return err
}

// Unwrap lets package locked reach the store.
func (s *measuredStore) Unwrap() (any, string) { return s.s, "" }

// Confirm implements storage.Confirmer. If s does not, Confirm reads the object back.
func (s *measuredStore) Confirm(ctx context.Context, key string, want storage.Want) (string, error) {
	start := time.Now()
	how, err := storage.Confirm(ctx, s.s, key, want)
	s.record("confirm", start, err)
	return how, err
}

// Unfinished, Abort and Now implement storage.Sweeper.
func (s *measuredStore) Unfinished(ctx context.Context, prefix string) iter.Seq2[storage.Unfinished, error] {
	return storage.AsSweeper(s.s).Unfinished(ctx, prefix)
}

func (s *measuredStore) Abort(ctx context.Context, u storage.Unfinished) error {
	return storage.AsSweeper(s.s).Abort(ctx, u)
}

func (s *measuredStore) Now(ctx context.Context) (time.Time, error) {
	return storage.AsSweeper(s.s).Now(ctx)
}
