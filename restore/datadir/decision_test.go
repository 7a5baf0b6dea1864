package datadir

import (
	"archive/zip"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/restore"
	"github.com/requorum/requorum/restore/hostapi"
)

func savedDecision(t *testing.T, format int) (Decision, string) {
	t.Helper()
	d := Decision{Format: format, Plan: restore.Plan{Token: "token", Started: time.Unix(1e9, 0).UTC(),
		Members: []hostapi.Member{{Name: "a"}}, Prepared: &restore.Prepared{Revision: 7}}}
	path := filepath.Join(t.TempDir(), "file")
	if err := d.save(t.Context(), path, strings.NewReader("database")); err != nil {
		t.Fatal(err)
	}
	return d, path
}

func readWhole(path string) (Decision, string, error) {
	f, err := OpenDecision(path)
	if err != nil {
		return Decision{}, "", err
	}
	defer f.Close()
	r, err := f.openDatabase()
	if err != nil {
		return Decision{}, "", err
	}
	defer r.Close()

	database, err := io.ReadAll(r)
	return f.Decision, string(database), err
}

// No changed or missing byte gives a member another state.
func TestDamagedDecision(t *testing.T) {
	want, path := savedDecision(t, decisionFormat)
	if _, _, err := readWhole(path); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	for i := range whole {
		flipped := slices.Clone(whole)
		flipped[i] ^= 1
		for _, damaged := range [][]byte{flipped, whole[:i]} {
			if err := errors.Join(os.Remove(path), os.WriteFile(path, damaged, 0o600)); err != nil {
				t.Fatal(err)
			}
			got, database, err := readWhole(path)
			if err == nil && (database != "database" || !reflect.DeepEqual(got, want)) {
				t.Fatalf("the damage at byte %d is not noticed", i)
			}
		}
	}
}

// A small file cannot fill the memory or the disk, and a decision with the leases of a large cluster opens.
func TestLimitsOfDecision(t *testing.T) {
	list := func(item string, n int) string { return strings.Repeat(item+",", n-1) + item }
	decision := func(members, leases, stopped string) string {
		return `{"format":1,"plan":{"members":[` + members + `],"prepared":{"size":8388608,"leases":[` + leases +
			`]}},"stopped":[` + stopped + `]}`
	}
	for name, test := range map[string]struct {
		decision string
		database int
		want     string
	}{
		"many leases":         {decision("{}", list("7587869753155676418", 300_000), ""), 0, ""},
		"millions of members": {decision(list("{}", 5_000_000), "", ""), 0, "limit of 1000000 values"},
		"many members":        {decision(list("null", mostMembers+1), "", ""), 0, "limit of 1000 members"},
		"many addresses":      {decision("{}", "", list("{}", mostAddresses+1)), 0, "10000 addresses"},
		"a long text":         {decision("{}", strings.Repeat(" ", 16<<20), ""), 0, `"decision.json" expands`},
		"a packed database":   {decision("{}", "", ""), 8 << 20, `"db" expands to 8388608 bytes, more than the limit`},
	} {
		var packed bytes.Buffer
		archive := zip.NewWriter(&packed)
		for name, content := range map[string][]byte{decisionEntry: []byte(test.decision),
			databaseEntry: make([]byte, test.database)} {
			entry, err := archive.Create(name)
			if err == nil {
				_, err = entry.Write(content)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		path := filepath.Join(t.TempDir(), "file")
		if err := errors.Join(archive.Close(), os.WriteFile(path, packed.Bytes(), 0o600)); err != nil {
			t.Fatal(err)
		}

		f, err := OpenDecision(path)
		if err == nil {
			f.Close()
		}
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s: got %v, want %q", name, err, test.want)
		}
	}
}

func TestDecisionOfNewerProgram(t *testing.T) {
	_, path := savedDecision(t, decisionFormat+1)
	if _, _, err := readWhole(path); err == nil || !strings.Contains(err.Error(), "newer requorum") {
		t.Errorf("got %v, want that the program is too old", err)
	}
}

func TestOldDecisionIsRefused(t *testing.T) {
	d, path := savedDecision(t, decisionFormat)
	f, err := OpenDecision(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	_, err = f.Install(t.Context(), "", t.TempDir(), "", d.Plan.Started.Add(validFor+time.Second))
	if !errors.As(err, new(agents.Refusal)) {
		t.Errorf("got %v, want a refusal", err)
	}
}

// A restore that another machine has to record keeps its decision, and no database, also behind a link.
func TestRemoveDatabase(t *testing.T) {
	want, target := savedDecision(t, decisionFormat)
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	f, err := OpenDecision(link)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.RemoveDatabase(t.Context()); err != nil {
		t.Fatal(err)
	}

	if _, err := os.Stat(target); !os.IsNotExist(err) {
		t.Errorf("the file with the database is left: %v", err)
	}
	left, err := OpenDecision(link)
	if err != nil {
		t.Fatal(err)
	}
	defer left.Close()
	if _, err := left.openDatabase(); err == nil || !reflect.DeepEqual(left.Decision, want) {
		t.Errorf("the file has the decision %+v, and its database opens with error %v", left.Decision, err)
	}
}
