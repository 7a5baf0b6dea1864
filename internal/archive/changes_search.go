package archive

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"filippo.io/age"
)

// This file stores the results of searches for mass deletions beside the changes. Package decide defines their
// contents. A result only saves work: a reader that cannot use it searches the changes.

const (
	// keptSearches is the number of results that a stream keeps in a store. The older one is for a reader that has
	// listed before the newer one was stored.
	keptSearches = 2
	// maxSearchBytes limits a result, both as it is stored and as JSON.
	maxSearchBytes = 16 << 20
)

// newSearchLabel returns the label of a new search result.
func newSearchLabel(searched Span, now time.Time) Label {
	var tag [8]byte
	rand.Read(tag[:])
	return Label{Span: searched, Time: now.Truncate(time.Second), Tag: hex.EncodeToString(tag[:]), isSearch: true}
}

// SearchResults returns one copy of each of the newest search results of a stream, the newest first.
func (s *Stream) SearchResults() []Object {
	results := slices.DeleteFunc(slices.Clone(s.searches), func(o Object) bool { return o.Size == 0 })
	sortSearches(results)
	results = slices.CompactFunc(results, func(a, b Object) bool { return a.Label == b.Label })
	return results[:min(len(results), keptSearches)]
}

// sortSearches puts the newest result first.
func sortSearches(results []Object) {
	slices.SortStableFunc(results, func(a, b Object) int {
		return cmp.Or(cmp.Compare(b.Last, a.Last), b.Time.Compare(a.Time), cmp.Compare(a.Tag, b.Tag))
	})
}

// IsContestedAfter is [Stream.IsContested] for the objects with revisions after one. A search result does not show
// which of two writers it is about.
func (s *Stream) IsContestedAfter(revision int64) bool {
	return s.without(func(o Object) bool { return o.Last <= revision }).IsContested()
}

// CanDecrypt reports whether this process has any identity, or the stream needs none.
func (a *Archive) CanDecrypt(s *Stream) bool {
	if !s.Encrypted {
		return true
	}
	ids, err := a.Identities()
	return err == nil && len(ids) > 0
}

// ReadSearchResult decodes a search result into v. With signers, it must have a valid signature.
func (a *Archive) ReadSearchResult(ctx context.Context, s *Stream, o Object, v any) error {
	data, err := a.readSearchObject(ctx, s, o)
	if err != nil {
		return err
	}
	signature, sealed, _ := bytes.Cut(data, []byte("\n"))
	if !a.Trust.Counts(signedSearch, s.Key(o.Label)+"\n"+string(sealed), string(signature)) {
		return errUnsigned
	}

	var body io.Reader = bytes.NewReader(sealed)
	if s.Encrypted {
		ids, err := a.Identities()
		if err != nil {
			return err
		}
		if body, err = decrypt(body, ids); err != nil {
			return err
		}
	}
	var plain unsealer
	if err := plain.Begin(body); err != nil {
		return err
	}
	defer plain.Close()
	text, err := io.ReadAll(io.LimitReader(plain, maxSearchBytes)) // its checksum is at the end
	if err != nil {
		return err
	}
	return json.Unmarshal(text, v)
}

func (a *Archive) readSearchObject(ctx context.Context, s *Stream, o Object) ([]byte, error) {
	body, err := a.open(ctx, s, o)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(io.LimitReader(body, maxSearchBytes))
}

// StoreSearchResult stores v as the result of a search of some revisions, and deletes the result that it displaces.
// It returns an error if no store has taken it.
func (a *Archive) StoreSearchResult(ctx context.Context, s *Stream, searched Span, now time.Time, v any) error {
	label := newSearchLabel(searched, now)
	key := s.Key(label)
	sealed, err := a.sealSearchResult(s, v)
	if err != nil {
		return err
	}
	data := slices.Concat([]byte(a.Trust.Sign(signedSearch, key+"\n"+string(sealed))+"\n"), sealed)

	isStored, failures := false, errors.New("no store has taken the result of the search")
	for _, store := range a.Stores {
		own := s.In(store.Name)
		if !s.Encrypted && own.End().Last < searched.Last { // it may refuse plain text
			continue
		}
		if _, err := store.Put(ctx, key, bytes.NewReader(data)); err != nil {
			failures = errors.Join(failures, err)
			continue
		}
		isStored = true
		if sortSearches(own.searches); len(own.searches) >= keptSearches {
			_ = store.Delete(ctx, s.Key(own.searches[keptSearches-1].Label)) // retention deletes what stays
		}
	}
	if !isStored {
		return failures
	}
	a.Uploads.Add(key, data)
	return nil
}

// sealSearchResult returns v as JSON, compressed and encrypted like the segments of the stream.
func (a *Archive) sealSearchResult(s *Stream, v any) ([]byte, error) {
	var recipients []age.Recipient
	if s.Encrypted {
		if recipients = a.Recipients; len(recipients) == 0 {
			return nil, fmt.Errorf("stream %s is encrypted, and no recipients are known", s.Name)
		}
	}
	text, err := json.Marshal(v)
	if err != nil {
		return nil, err
	} else if len(text) >= maxSearchBytes {
		return nil, fmt.Errorf("the result of the search has %d bytes, and the limit is %d", len(text), maxSearchBytes)
	}

	var sealed bytes.Buffer
	var sealer Sealer
	if err := sealer.Begin(&sealed, recipients); err != nil {
		return nil, err
	}
	_, err = sealer.Write(text)
	err = errors.Join(err, sealer.Close())
	return sealed.Bytes(), err
}

// outdatedSearches returns the search results of a stream in one store that are displaced, or whose last revision is
// in none of the kept objects.
func (s *Stream) outdatedSearches(kept []Object) (outdated []Object) {
	current := s.SearchResults()
	for _, result := range s.searches {
		hasEnd := func(o Object) bool { return o.continues(result.Last - 1) }
		if !slices.Contains(current, result) || !slices.ContainsFunc(kept, hasEnd) {
			outdated = append(outdated, result)
		}
	}
	return outdated
}

// copySearchResult copies the newest search result of a stream to a store that lacks it, as far as that succeeds.
func (a *Archive) copySearchResult(ctx context.Context, s *Stream, store string) {
	results := s.SearchResults()
	isNewest := func(o Object) bool { return o.Label == results[0].Label }
	if len(results) == 0 || slices.ContainsFunc(s.In(store).searches, isNewest) {
		return
	}
	if data, err := a.readSearchObject(ctx, s, results[0]); err == nil {
		_, _ = a.store(store).Put(ctx, s.Key(results[0].Label), bytes.NewReader(data))
	}
}
