package storage

// These methods let package locked reach the store below the decorators.

func (s *retrying) Unwrap() (any, string) { return s.Store, "" }
func (b *breaker) Unwrap() (any, string)  { return b.Store, "" }
func (p *prefixed) Unwrap() (any, string) { return p.inner, p.head }
