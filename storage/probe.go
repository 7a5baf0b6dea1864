package storage

import (
	"context"
	"errors"
	"strings"
)

// ProbeKey is the key that [Probe] uses. No object is ever stored there.
const ProbeKey = "requorum-probe"

// Prober is an optional interface of stores that can test the right to write without storing an object.
type Prober interface {
	// Probe returns the error that a Put would return now, as far as this can be known without one. It stores nothing,
	// and needs no right to delete.
	Probe(ctx context.Context) error
}

// Probe tests whether objects can be written to s, without storing one.
func Probe(ctx context.Context, s Store) error {
	if p, ok := s.(Prober); ok {
		return p.Probe(ctx)
	}
	_, err := s.Put(ctx, ProbeKey, probeReader{strings.NewReader("probe")})
	if errors.Is(err, errProbe) {
		return nil
	}
	return err
}

// probeReader ends with errProbe, so that the upload is never completed.
type probeReader struct{ *strings.Reader }

var errProbe = errors.New("the probe ends here")

func (r probeReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if err != nil {
		err = errProbe
	}
	return n, err
}

// Probe implements [Prober].
func (s *retrying) Probe(ctx context.Context) error {
	return s.o.Do(ctx, func() error { return Probe(ctx, s.Store) })
}

// Probe implements [Prober].
func (p *prefixed) Probe(ctx context.Context) error { return Probe(ctx, p.inner) }

// keyProber is a store whose rights can differ by key. ProbeAt is [Probe] for a small object at a key.
type keyProber interface {
	ProbeAt(ctx context.Context, key string) error
}

func probeAt(ctx context.Context, s Store, key string) error {
	if p, ok := s.(keyProber); ok {
		return p.ProbeAt(ctx, key)
	}
	return Probe(ctx, s)
}

func (s *retrying) ProbeAt(ctx context.Context, key string) error { return probeAt(ctx, s.Store, key) }

func (p *prefixed) ProbeAt(ctx context.Context, key string) error {
	return probeAt(ctx, p.inner, p.head+key)
}
