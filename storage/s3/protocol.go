package s3

import (
	"net/http"
	"sync/atomic"
	"time"
)

// This file leaves out the parts of the protocol that a server lacks.

// protocolParts contains the optional parts of the protocol that a request uses.
type protocolParts struct{ conditions, checksums bool }

// A missingPart records when the server last showed that it lacks a part of the protocol.
type missingPart struct{ seen atomic.Pointer[time.Time] }

func (p *missingPart) note() { p.seen.Store(new(time.Now())) }

func (p *missingPart) isKnown() bool {
	seen := p.seen.Load()
	return seen != nil && time.Since(*seen) <= askAgainAfter
}

// callAdapted calls f with the parts of wanted that the server is not known to lack. If the server refuses the request
// twice in a way that may be about one of them, f is called without this part. A single refusal proves nothing, because
// a proxy or an overloaded server can send one. Once a request has succeeded without a part, later requests leave it
// out for askAgainAfter.
func (s *Store) callAdapted(wanted protocolParts, f func(protocolParts) error) error {
	known := protocolParts{wanted.conditions && !s.noConditions.isKnown(), wanted.checksums && !s.noChecksums.isKnown()}
	m := known
	for {
		err := f(m)
		if m.without(err) != m {
			err = f(m)
		}
		if err == nil {
			break
		}
		if m.without(err) == m {
			return err
		}
		m = m.without(err)
	}

	if known.conditions && !m.conditions {
		s.noConditions.note()
	}
	if known.checksums && !m.checksums {
		s.noChecksums.note()
	}
	return nil
}

// without returns m without the first part that may have caused err. err can be nil.
func (m protocolParts) without(err error) protocolParts {
	lacks := status(err) == http.StatusNotImplemented || errorCode(err) == "NotImplemented"
	switch {
	case m.conditions && lacks:
		m.conditions = false
	case lacks || isUnclear(err):
		m.checksums = false
	}
	return m
}

// isUnclear reports whether a request was refused as invalid for a reason that has no class. Servers that do not know
// CRC64NVME use many codes for that, and an answer to HEAD has none.
func isUnclear(err error) bool {
	return status(err) == http.StatusBadRequest && codes[errorCode(err)] == nil && !passing[errorCode(err)]
}
