package drills

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync"

	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/repository"
)

// trendLength is the number of previous drills in a report.
const trendLength = 20

// ParseReport parses a report. It ignores unknown fields, but rejects a newer format.
func ParseReport(text []byte) (Report, error) {
	var r Report
	if err := json.Unmarshal(text, &r); err != nil {
		return r, fmt.Errorf("not a report of a drill: %w", err)
	}
	if r.Format != Format {
		return r, fmt.Errorf("report of format %d: this requorum supports only format %d", r.Format, Format)
	}
	return r, nil
}

// ReadReport reads a report from any store, and checks that it belongs to its key. Without a fitting
// identity, the report in an encrypted store is redacted.
func ReadReport(ctx context.Context, reports Shelf, d catalog.Drill) (Report, error) {
	r, _, err := readReport(ctx, reports, d)
	return r, err
}

func readReport(ctx context.Context, reports Shelf, d catalog.Drill) (_ Report, isDecrypted bool, _ error) {
	text, err := reports.DrillFile(ctx, d, catalog.DrillJSON, "")
	if err != nil {
		return Report{}, false, err
	}
	r, err := ParseReport(text)
	var whole Report
	if isDecrypted = reports.Fields().Open(r.Sealed, &whole); isDecrypted {
		whole.HTML = r.HTML
		r = whole
	}
	if err == nil && r.ID != d.ID {
		err = fmt.Errorf("it is that of drill %q", r.ID)
	}
	if err != nil {
		return Report{}, false, fmt.Errorf("report of drill %s: %w", d.ID, err)
	}
	return r, isDecrypted, nil
}

// ReadPage returns the page of a drill. The page in an encrypted store is redacted, so with a fitting identity,
// ReadPage makes a page from the whole report. Otherwise it returns the stored one.
func ReadPage(ctx context.Context, reports Shelf, d catalog.Drill) ([]byte, error) {
	if r, isDecrypted, err := readReport(ctx, reports, d); err == nil && isDecrypted {
		return r.Page()
	}
	return reports.DrillFile(ctx, d, catalog.DrillHTML, "")
}

// Stored returns the newest reports of a cluster, the oldest first. limit is their maximum number, and 0 means all. If
// some cannot be read, Stored returns the others together with an error.
func Stored(ctx context.Context, store Shelf, limit int) ([]Report, error) {
	all, err := store.Drills(ctx)
	if limit > 0 && len(all) > limit {
		all = all[len(all)-limit:]
	}
	reports, errs := make([]Report, len(all)), make([]error, len(all))
	var wg sync.WaitGroup
	slots := make(chan struct{}, 8)
	for i, d := range all {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			reports[i], errs[i] = ReadReport(ctx, store, d.Drill)
		})
	}
	wg.Wait()
	var good []Report
	for i := range reports {
		if errs[i] == nil {
			good = append(good, reports[i])
		}
	}
	return good, errors.Join(err, errors.Join(errs...))
}

// Trend returns the results of the newest drills of a cluster, the oldest first. Errors are as in [Stored].
func Trend(ctx context.Context, store Shelf, limit int) ([]Past, error) {
	reports, err := Stored(ctx, store, limit)
	trend := []Past{}
	for _, r := range reports {
		trend = append(trend, r.past())
	}
	return trend, err
}

// Memory caches the results of drills, so that each report is read only once. It is safe for concurrent use.
type Memory struct {
	mu    sync.Mutex
	known map[string]Past
}

// Last returns the newest drill that proved a restore, or nil if there is none. It skips reports that it cannot read.
// If it finds no such drill, it returns their errors.
func (m *Memory) Last(ctx context.Context, store Shelf) (*Past, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.known == nil {
		m.known = map[string]Past{}
	}
	all, err := store.Drills(ctx)
	for _, d := range slices.Backward(all) {
		p, ok := m.known[d.ID]
		if !ok {
			r, readErr := ReadReport(ctx, store, d.Drill)
			if readErr != nil {
				err = errors.Join(err, readErr)
				continue
			}
			p = r.past()
			m.known[d.ID] = p
		}
		if p.Outcome.Restored() {
			return &p, nil
		}
	}
	return nil, err
}

// Signature is the result of checking a copy of a report.
type Signature struct {
	Drill  string `json:"drill"`
	Store  string `json:"store"` // or the name of the file
	Signed bool   `json:"signed"`
	Intact bool   `json:"intact"` // the page belongs to the report, and the signature, if there is one, is valid
	OK     bool   `json:"ok"`     // signed and intact
	Detail string `json:"detail"`
}

// Verify checks the copy of a report in a store: whether key signed the report, and whether the page belongs to it.
func Verify(ctx context.Context, reports Shelf, d repository.StoredDrill, store string, key PublicKey) Signature {
	return verify(d.ID, store, key, func(file string) ([]byte, error) {
		return reports.DrillFile(ctx, d.Drill, file, store)
	})
}

// VerifyFiles does the same as [Verify] for files. get receives their names from package catalog.
func VerifyFiles(name string, key PublicKey, get func(file string) ([]byte, error)) Signature {
	return verify("", name, key, get)
}

func verify(id, where string, key PublicKey, get func(file string) ([]byte, error)) Signature {
	s := Signature{Drill: id, Store: where}
	result := func(format string, args ...any) Signature {
		s.Detail = fmt.Sprintf(format, args...)
		return s
	}
	text, err := get(catalog.DrillJSON)
	if err != nil {
		return result("%v", err)
	}
	sig, err := get(catalog.DrillSignature)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return result("%v", err)
	}
	if s.Signed = err == nil; s.Signed { // check the signature before reading the report
		if err := key.Verify(text, sig); err != nil {
			return result("%v: the report was changed, or another key than %s signed it", err, key)
		}
	}
	r, err := ParseReport(text)
	if err != nil {
		return result("%v", err)
	}
	if id != "" && r.ID != id {
		return result("it is the report of drill %s", r.ID)
	}
	s.Drill = r.ID
	if !s.Signed && r.SignedBy != "" {
		return result("the report says that %s signed it, and its signature is missing", r.SignedBy)
	}
	switch page, err := get(catalog.DrillHTML); {
	case err != nil:
		return result("the page: %v", err)
	case digest(page) != r.HTML:
		return result("the page is not the one that belongs to the report: its sha256 is %s, not %s",
			digest(page), r.HTML)
	}
	s.Intact = true
	if !s.Signed {
		return result("not signed: anybody who can write to the store can have written it")
	}
	s.OK = true
	return result("signed by %s, page included", key)
}
