package drills

import (
	"bytes"
	"context"
	"slices"
	"testing"

	"filippo.io/age"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// oneDrill is a store with the files of one drill.
type oneDrill struct {
	records
	fields archive.Fields
	files  map[string][]byte
}

func (s *oneDrill) Fields() archive.Fields { return s.fields }

func (s *oneDrill) DrillFile(_ context.Context, _ catalog.Drill, file, _ string) ([]byte, error) {
	return s.files[file], nil
}

func TestPageNamesScopeOnlyWithKey(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	store := &oneDrill{fields: archive.Fields{IsEncrypted: true, Recipients: []age.Recipient{key.Recipient()}}}
	r := Report{Format: Format, ID: "d1", Agents: []agents.Verdict{{Name: "patroni /service/billing", OK: true}}}
	if store.files, err = (&Common{Repository: store}).files(&r); err != nil {
		t.Fatal(err)
	}

	page, err := ReadPage(t.Context(), store, catalog.Drill{ID: r.ID})
	if err != nil || digest(page) != r.HTML || bytes.Contains(page, []byte("billing")) {
		t.Errorf("without the key, want the stored page without the scope: %v\n%s", err, page)
	}
	store.fields.Identities = func() ([]age.Identity, error) { return []age.Identity{key}, nil }
	page, err = ReadPage(t.Context(), store, catalog.Drill{ID: r.ID})
	if err != nil || !bytes.Contains(page, []byte("/service/billing")) || bytes.Contains(page, []byte(archive.Redacted)) {
		t.Errorf("with the key, want the scope: %v\n%s", err, page)
	}
}

// A drill that has failed has no limits in its report, even if they are configured.
func TestPageNamesMissingObjectives(t *testing.T) {
	for outcome, want := range map[Outcome]int{Proven: 2, Failed: 0} {
		r := Report{Outcome: outcome, Objectives: []Objective{{Name: "rpo"}, {Name: "rto", Asked: 60, Judged: true}}}
		page, err := r.Page()
		rpo := bytes.Count(page, []byte("objectives.rpo"))
		if err != nil || rpo != want || bytes.Contains(page, []byte("objectives.rto")) {
			t.Errorf("%s: want only the setting of the RPO, %d times: %v", outcome, want, err)
		}
	}
}

func TestEvidenceShowsWhatFailed(t *testing.T) {
	r := Report{Members: []Member{{Healthy: true}, {}}, Content: &Content{Compared: 20},
		Agents: []agents.Verdict{{Name: "leased"}}, Compared: &Comparison{Hash: "not comparable"}}
	var got []bool
	for _, e := range (view{&r}).Evidence() {
		got = append(got, e.OK)
	}
	if want := []bool{false, true, false}; !slices.Equal(got, want) {
		t.Errorf("members, keys and agent are %v, want %v", got, want)
	}
}
