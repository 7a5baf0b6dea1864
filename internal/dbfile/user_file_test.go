package dbfile

import (
	"archive/tar"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/iotest"

	"golang.org/x/text/encoding/unicode"
	"google.golang.org/protobuf/proto"

	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/snap/snappb"

	"github.com/requorum/requorum/internal/message"
)

const (
	firstSegment = "0000000000000000-0000000000000000.wal"

	// Both have /a = 1 with a lease, the empty /empty, and a key and a value that are not UTF-8.
	etcdctlJSON = `{"header":{"cluster_id":14841639068965178418,"member_id":10276657743932975437,"revision":9,
"raft_term":2},"kvs":[{"key":"L2E=","create_revision":2,"mod_revision":7,"version":3,"value":"MQ==","lease":255},
{"key":"L2VtcHR5","create_revision":3,"mod_revision":3,"version":1},
{"key":"/w==","create_revision":3,"mod_revision":3,"version":1,"value":"AP8="}],"count":3}
`
	ownJSON = `{"backup":"b0123456789a","exact":true,"revision":9,
  "keys": [
    {"key":"/a","create_revision":2,"mod_revision":7,"version":3,"lease":"ff","size":1,"value":"1"},
    {"key":"/empty","create_revision":3,"mod_revision":3,"version":1,"size":0,"value":""},
    {"key_base64":"/w==","create_revision":3,"mod_revision":3,"version":1,"size":2,"value_base64":"AP8="}
  ]
}
`
)

// extractContent extracts a file with this content into a spool, and fails if any other file is left beside either.
func extractContent(t testing.TB, content []byte) (*os.File, Extracted, error) {
	dir := t.TempDir()
	path, spool := filepath.Join(dir, "file"), filepath.Join(dir, "a", "spool")
	if err := errors.Join(os.WriteFile(path, content, 0o400), os.MkdirAll(spool, 0o700)); err != nil {
		t.Fatal(err)
	}
	dst := must(os.Create(filepath.Join(spool, "db")))
	t.Cleanup(func() { dst.Close() })

	x, err := UserFile{Path: path, AcceptsKeyList: true}.Extract(t.Context(), dst, func(int64) {})
	_ = filepath.WalkDir(dir, func(name string, _ fs.DirEntry, _ error) error {
		if name != path && !strings.HasPrefix(dst.Name(), name) {
			t.Errorf("%s was written", name)
		}
		return nil
	})
	return dst, x, err
}

// listKeys checks a database, and returns its revision and its keys.
func listKeys(t testing.TB, db *os.File) (int64, map[string]string) {
	report, err := checkHere(t, db.Name(), CheckOptions{Select: Select{Prefixes: []string{"/", "\xff"}}})
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string]string{}
	for _, kv := range report.Index.keys {
		keys[string(kv.Key)] = fmt.Sprintf("%q %d-%d v%d lease %d", kv.Value, kv.CreateRevision, kv.ModRevision, kv.Version,
			kv.Lease)
	}
	return report.Revision, keys
}

func TestKeyListAsPeopleSaveIt(t *testing.T) {
	want := map[string]string{
		"/a": `"1" 2-7 v3 lease 255`, "/empty": `"" 3-3 v1 lease 0`, "\xff": `"\x00\xff" 3-3 v1 lease 0`,
	}
	for _, text := range []string{etcdctlJSON, ownJSON} {
		for name, content := range map[string][]byte{
			"as printed":     []byte(text),
			"on Windows":     []byte("\ufeff\r\n" + strings.ReplaceAll(text, "\n", "\r\n")),
			"by PowerShell":  must(unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().Bytes([]byte(text))),
			"compressed":     gzipped([]byte(text)),
			"appended":       []byte(etcdctlJSON + `{"header":{"revision":9}}` + text),
			"by the gateway": []byte(strings.NewReplacer(`:7,`, `:"7",`, `:255`, `:"255"`).Replace(text)),
		} {
			db, x, err := extractContent(t, content)
			if err != nil || !x.IsKeyList {
				t.Fatalf("%s: %+v, %v", name, x, err)
			}
			if revision, got := listKeys(t, db); revision != 9 || !maps.Equal(got, want) {
				t.Errorf("%s: revision %d, keys %q", name, revision, got)
			}
		}
	}
}

// The keys of a list are in the order of their names, and those of a database in the order of their revisions.
func TestLongKeyListInAnyOrder(t *testing.T) {
	const count = 25_000 // more than one transaction
	var entries []string
	for i := range count {
		entries = append(entries, fmt.Sprintf(`{"key":"/%d","value":"v","mod_revision":%d}`, i, 2+i*7919%5000))
	}
	db, _, err := extractContent(t, []byte(`{"keys":[`+strings.Join(entries, ",")+`]}`))
	if err != nil {
		t.Fatal(err)
	}
	if revision, keys := listKeys(t, db); revision != 5001 || len(keys) != count {
		t.Errorf("revision %d, %d keys", revision, len(keys))
	}
}

func TestBadKeyListIsAUsageError(t *testing.T) {
	for text, want := range map[string]string{
		etcdctlJSON[:200]:                            "incomplete",
		strings.TrimSuffix(ownJSON, "}\n"):           "incomplete",
		ownJSON + "Error: context deadline exceeded": "invalid character",
		`{"header":{"revision":9}}`:                  "has no keys",
		`[{"key":"L2E=","value":"MQ=="}]`:            "{kvs: flatten}",
		`{"key":"L2E="}` + "\n" + `{"key":"L2I="}`:   "{kvs: flatten}",
		`{"kvs":5}`:                                          "expected the output",
		`{"kvs":[{"key":"L2E=","version":1}]}`:               "--keys-only",
		`{"keys":[{"key":"/a","size":1}]}`:                   "--keys-only",
		`{"kvs":[{"key":"/app/a","value":"1"}]}`:             "rename",
		`{"kvs":[{"value":"MQ=="}]}`:                         "has no key",
		`{"keys":[{"key":"a","value":"Ã¤","size":2}]}`:       "had 2",
		`{"keys":[{"key":"a","value":"","version":-1}]}`:     "never writes",
		`{"keys":[{"key":"a","value":"","uncertain":true}]}`: "outdated",
		ownJSON + `{"keys":[{"key":"/a","value":"2"}]}`:      "another value",
		"{\"keys\":[{\"key\":\"a\",\"value\":\"\xe4\"}]}":    "UTF-8",
	} {
		_, _, err := extractContent(t, []byte(text))
		if !errors.As(err, new(message.UsageError)) || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestKeyListThatWasCutByALimit(t *testing.T) {
	page := strings.Replace(etcdctlJSON, `"count":3`, `"more":true,"count":23`, 1)
	for text, isCut := range map[string]bool{page: true, etcdctlJSON: false, page + etcdctlJSON: false} {
		if _, x, err := extractContent(t, []byte(text)); err != nil || strings.Contains(x.Note, "3 of 23 keys") != isCut {
			t.Errorf("%s: %+v, %v", text, x, err)
		}
	}
}

func TestEndlessEntryIsRefused(t *testing.T) {
	text := io.MultiReader(strings.NewReader(`{"keys":[{"value":"`),
		bytes.NewReader(bytes.Repeat([]byte("v"), maxEntryBytes+1<<20)), iotest.ErrReader(errors.New("read too far")))
	_, err := readKeyList(text, func(*mvccpb.KeyValue) error { return nil })
	if err == nil || !strings.Contains(err.Error(), "is larger than") {
		t.Error(err)
	}
}

func TestKeyListIsNoSnapshot(t *testing.T) {
	if _, _, err := read(t, []byte(etcdctlJSON)); !errors.Is(err, ErrKeyList) {
		t.Errorf("for an import: %v", err)
	}

	path := tempFile(t, "keys.json")
	if err := os.WriteFile(path, []byte(ownJSON), 0o600); err != nil {
		t.Fatal(err)
	}
	file := UserFile{Path: path}
	if _, err := file.Extract(t.Context(), nil, nil); !errors.Is(err, ErrKeyList) || !file.IsKeyList() {
		t.Errorf("for a restore: %v", err)
	}
}

func TestRaftSnapshotLeadsToTheDatabase(t *testing.T) {
	content := must(proto.Marshal(&snappb.Snapshot{Crc: new(uint32(0xdeadbeef)), Data: make([]byte, 5000)}))
	_, _, err := extractContent(t, content)
	if !errors.As(err, new(message.UsageError)) || !strings.Contains(err.Error(), "member/snap/db") {
		t.Error(err)
	}
	if _, _, err := extractContent(t, content[:4000]); !errors.As(err, new(*CheckError)) {
		t.Errorf("another file that begins alike: %v", err)
	}
}

// Only the log beside member/snap/db counts, whatever the names in the archive are.
func TestArchiveOfADataDir(t *testing.T) {
	db, junk := database(t), []byte("no log")
	for name, c := range map[string]struct {
		entries []snapfileEntry
		want    string // in the note or the error
	}{
		"no log": {[]snapfileEntry{{"./member/snap/db", db}}, "no member/wal"},
		"leftovers": {[]snapfileEntry{{"member/snap/db.tmp.123", db}, {"member/snap/db", db},
			{"member/snap/0000000000000009.snap.db", db}}, "no member/wal"},
		"a log elsewhere": {[]snapfileEntry{{"../../" + firstSegment, junk}, {"/member/snap/db", db}}, "no member/wal"},
		"unreadable log": {[]snapfileEntry{{`..\wal\` + firstSegment, junk}, {`..\snap\db`, db}},
			"name the file member/snap/db"},
		"two members": {[]snapfileEntry{{"a/wal/" + firstSegment, junk}, {"b/wal/" + firstSegment, junk}},
			"several raft logs"},
	} {
		for _, content := range [][]byte{tarred(c.entries...), zipped(c.entries...)} {
			if _, x, err := extractContent(t, content); !strings.Contains(fmt.Sprint(x.Note, err), c.want) {
				t.Errorf("%s: %+v, %v; want %q", name, x, err, c.want)
			}
		}
	}
}

func TestLogOfAnArchiveIsLimited(t *testing.T) {
	var huge bytes.Buffer
	must(0, tar.NewWriter(&huge).WriteHeader(&tar.Header{Name: "wal/" + firstSegment, Size: maxMemberBytes + 1}))
	many := make([]snapfileEntry, maxMemberFiles+1)
	for i := range many {
		many[i].name = fmt.Sprintf("wal/%d.tmp", i)
	}
	for _, content := range [][]byte{huge.Bytes(), tarred(many...)} {
		if _, _, err := extractContent(t, content); err == nil || !strings.Contains(err.Error(), "in wal and snap") {
			t.Error(err)
		}
	}
}

func FuzzKeyList(f *testing.F) {
	const byHand = `{"keys":[{"key":"a","value":""}]}`
	for _, seed := range []string{etcdctlJSON, ownJSON, "\ufeff" + ownJSON + ownJSON, byHand} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		seen := map[string]bool{}
		var newest int64
		list, err := readKeyList(strings.NewReader(text), func(kv *mvccpb.KeyValue) error {
			row := must(RowOf(nil, &mvccpb.Event{Kv: kv}))
			if _, _, err := parseRow(rowKey{main: kv.ModRevision}.bytes(), row); err != nil || seen[string(kv.Key)] {
				t.Errorf("%v is repeated, or no row of etcd: %v", kv, err)
			}
			seen[string(kv.Key)], newest = true, max(newest, kv.ModRevision)
			return nil
		})
		if err == nil && (len(seen) == 0 || list.revision < newest) {
			t.Errorf("%d keys up to revision %d were accepted as revision %d", len(seen), newest, list.revision)
		}
	})
}

// metaPage returns as much of a database as the walk of an archive checks. Seeds must be small, because the fuzzer
// spends its time on minimizing large ones.
func metaPage(t testing.TB) []byte { return database(t)[:pageHeaderSize+metaSize] }

// walkArchive reads a zip or tar archive in memory, and returns the walk with the start of the database. It fails the
// test if a segment could leave its directory, or exceeds the size for which space was reserved.
func walkArchive(t *testing.T, content []byte) (*archiveWalk, []byte, error) {
	const enough = 64 << 10 // a sparse or compressed entry can be huge
	walk := &archiveWalk{saveSegment: func(name string, size int64, content io.Reader) error {
		n, err := io.Copy(io.Discard, io.LimitReader(content, enough))
		if name != filepath.Base(name) || !filepath.IsLocal(name) || n > size {
			t.Errorf("%q has %d bytes, and has announced %d", name, n, size)
		}
		return err
	}}

	var db io.Reader
	var err error
	if bytes.HasPrefix(content, []byte(zipMagic)) {
		db, err = walk.openZip(bytes.NewReader(content), int64(len(content)))
	} else {
		db, err = walk.openTar(bytes.NewReader(content))
	}
	if err != nil {
		return walk, nil, err
	}
	start, err := io.ReadAll(io.LimitReader(db, enough))
	return walk, start, err
}

func FuzzDataDirArchive(f *testing.F) {
	const tarEnd = 1024 // two empty blocks, which are optional
	entries := []snapfileEntry{{"wal/" + firstSegment, []byte("log")}, {"snap/db", metaPage(f)}}
	f.Add(zipped(entries...))
	for _, archive := range [][]byte{tarred(entries...), tarred(entries[1])} {
		f.Add(archive[:len(archive)-tarEnd])
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		walk, db, err := walkArchive(t, content)
		if walk.memberBytes < 0 || walk.memberBytes > maxMemberBytes {
			t.Errorf("%d bytes of wal and snap were accepted", walk.memberBytes)
		}
		if err != nil {
			return
		}
		if _, err := checkStart(bytes.NewReader(db)); err != nil {
			t.Errorf("%q is no database: %v", walk.dbPath, err)
		}
	})
}

// The checksum of a tar header stops nearly every changed name, so this target writes valid archives.
func FuzzArchiveNames(f *testing.F) {
	db := metaPage(f)
	f.Add("member/wal/"+firstSegment, "member/snap/db", "member/wal/0.tmp")
	f.Add(`..\wal\`+firstSegment+".broken", "/snap/db", "../wal/../"+firstSegment)
	f.Fuzz(func(t *testing.T, first, second, third string) {
		entries := []snapfileEntry{{first, []byte("log")}, {second, db}, {third, nil}}
		for _, e := range entries {
			if strings.Contains(e.name, "\x00") || strings.HasSuffix(e.name, "/") || len(e.name) > 1000 {
				return // the writers refuse it
			}
		}

		fromTar, got, tarErr := walkArchive(t, tarred(entries...))
		if tarErr == nil && !bytes.Equal(got, db) {
			t.Errorf("the database is %q", got)
		}
		fromZip, _, zipErr := walkArchive(t, zipped(entries...))
		if (tarErr == nil) != (zipErr == nil) || tarErr == nil && fromTar.hasLog() != fromZip.hasLog() {
			t.Errorf("tar: %+v, %v; zip: %+v, %v", fromTar, tarErr, fromZip, zipErr)
		}
	})
}
