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
	// and needs no right to delete. size is that of the database in bytes, or 0: a probe sends as much in one request as
	// a backup can, because a proxy may limit the size of requests.
	Probe(ctx context.Context, size int64) error
}

// Probe tests whether objects can be written to s, without storing one. See [Prober] for size.
func Probe(ctx context.Context, s Store, size int64) error {
	if p, ok := s.(Prober); ok {
		return p.Probe(ctx, size)
	}
	_, err := s.Put(ctx, ProbeKey, probeReader{strings.NewReader("probe")})
	if errors.Is(err, errProbe) {
		return nil
	}
	return err
}

// ProbeRead returns the error of a Get, and reads nothing of the object.
func ProbeRead(ctx context.Context, s Store, key string) error {
	body, err := s.Get(ctx, key, 0)
	if err == nil {
		_ = body.Close() // the store has allowed the read
	}
	return err
}

// ProbeWriteOnly returns the error that [Confirm] would return for a new object that the credentials may not read. It
// stores nothing, and returns nil if the store cannot tell.
func ProbeWriteOnly(ctx context.Context, s Store) error {
	p, _, ok := find[interface {
		ProbeWriteOnly(ctx context.Context) error
	}](s)
	if !ok {
		return nil
	}
	return p.ProbeWriteOnly(ctx)
}

// ProbeBody returns what a probe for a database of this size sends to a store whose requests have at most limit bytes.
func ProbeBody(size, limit int64) []byte {
	const smallest = 16
	return make([]byte, min(max(size, smallest), limit))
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
func (s *retrying) Probe(ctx context.Context, size int64) error {
	return s.o.Do(ctx, func() error { return Probe(ctx, s.Store, size) })
}

// Probe implements [Prober].
func (p *prefixed) Probe(ctx context.Context, size int64) error { return Probe(ctx, p.inner, size) }

// keyProber is a store whose rights can differ by key. ProbeAt is [Probe] for a small object at a key.
type keyProber interface {
	ProbeAt(ctx context.Context, key string) error
}

// probeAt is [Probe] for a small object at a key, if the rights of s can differ by key.
func probeAt(ctx context.Context, s Store, key string) error {
	if p, ok := s.(keyProber); ok {
		return p.ProbeAt(ctx, key)
	}
	return Probe(ctx, s, 0)
}

func (s *retrying) ProbeAt(ctx context.Context, key string) error { return probeAt(ctx, s.Store, key) }

func (p *prefixed) ProbeAt(ctx context.Context, key string) error {
	return probeAt(ctx, p.inner, p.head+key)
}
