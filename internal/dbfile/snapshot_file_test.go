package dbfile

import (
	"archive/tar"
	"archive/zip"
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"
)

// An snapfileEntry is a file of an archive, or a directory if its name ends with a slash.
type snapfileEntry struct {
	name    string
	content []byte
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func database(t testing.TB) []byte {
	path := filepath.Join(t.TempDir(), "db")
	if err := New(path, map[string][]byte{"key": []byte("value")}); err != nil {
		t.Fatal(err)
	}
	return must(os.ReadFile(path))
}

func closed(b *bytes.Buffer, w io.Closer) []byte { return must(b, w.Close()).Bytes() }

func gzipped(content []byte) []byte {
	var b bytes.Buffer
	w := must(gzip.NewWriterLevel(&b, gzip.BestSpeed))
	must(w.Write(content))
	return closed(&b, w)
}

func zipped(entries ...snapfileEntry) []byte {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, e := range entries {
		must(must(w.Create(e.name)).Write(e.content))
	}
	return closed(&b, w)
}

func tarred(entries ...snapfileEntry) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, e := range entries {
		must(w, w.WriteHeader(&tar.Header{Name: e.name, Size: int64(len(e.content))}))
		must(w.Write(e.content))
	}
	return closed(&b, w)
}

// read returns the database in a file with this content, and how many bytes of the file were read.
func read(t testing.TB, content []byte) (db []byte, used int64, err error) {
	f := must(os.Create(filepath.Join(t.TempDir(), "file")))
	defer f.Close()
	must(f.WriteAt(content, 0))
	r, err := OpenSnapshotFile(f)
	if err == nil {
		defer r.Close()
		db, err = io.ReadAll(r)
	}
	return db, must(f.Seek(0, io.SeekCurrent)), err
}

func TestOpen(t *testing.T) {
	want := database(t)
	backup := []snapfileEntry{{"etcd/", nil}, {"etcd/ca.crt", []byte("text")}, {"etcd/db", want}, {"._db", []byte("x")}}
	for name, content := range map[string][]byte{
		"plain": want, "gzip": gzipped(want), "zstd": must(zstd.NewWriter(nil)).EncodeAll(want, nil),
		"zip": zipped(backup...), "tar": tarred(backup...), "tar.gz": gzipped(tarred(backup...)),
	} {
		if got, _, err := read(t, content); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v; want %d", name, len(got), err, len(want))
		}
		if _, _, err := read(t, content[:len(content)/2]); err == nil && name != "plain" { // which the check finds
			t.Errorf("%s: half of the file is accepted", name)
		}
	}
	damaged := append(make([]byte, 100), want[100:]...)
	if got, _, err := read(t, damaged); err != nil || !bytes.Equal(got, damaged) {
		t.Errorf("a database with only its second meta page: %v", err)
	}
}

func TestOpenRefuses(t *testing.T) {
	db := database(t)
	two := []snapfileEntry{{"monday", db}, {"tuesday", db}}
	encrypted := zipped(snapfileEntry{"db", db})
	encrypted[bytes.LastIndex(encrypted, []byte("PK\x01\x02"))+8] |= 1 // the flags of the entry
	for _, c := range []struct {
		content []byte
		want    string
	}{
		{nil, "is empty"}, {gzipped(nil), "is empty"}, {[]byte("x"), "not a bbolt database"},
		{zipped(two...), `"monday" and "tuesday"`}, {gzipped(tarred(two...)), `"monday" and "tuesday"`},
		{zipped(snapfileEntry{"a", []byte("x")}), "no file in the archive"}, {tarred(snapfileEntry{"a", nil}),
			"no file in the archive"},
		{[]byte("\xfd7zXZ\x00\x00\x04"), "xz -d"}, {encrypted, "has a password"}, {gzipped(db)[:20], "is incomplete"},
	} {
		if _, _, err := read(t, c.content); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("got %v, want %q", err, c.want)
		}
	}
}

func TestOpenDecompressesBzip2(t *testing.T) {
	const packed = "QlpoOTFBWSZTWfEtnEsAAACRgEAAIEHMACAAIgZHoQwIwZXM8gu5IpwoSHiWziWA"
	file := bytes.NewReader(must(base64.StdEncoding.DecodeString(packed)))
	if got := must(io.ReadAll(must(decompress(bufio.NewReader(file))))); string(got) != "a snapshot" {
		t.Errorf("got %q", got)
	}
}

func TestLargeFileIsRefusedAtItsStart(t *testing.T) {
	other := make([]byte, maxSkipped+1)
	must(rand.NewChaCha8([32]byte{}).Read(other))
	for name, content := range map[string][]byte{"gzip": gzipped(other), "tar": tarred(snapfileEntry{"dump.sql", other})} {
		_, used, err := read(t, content)
		if err == nil || used > int64(len(content)/3) || name == "gzip" && !errors.As(err, new(*CheckError)) {
			t.Errorf("%s: %v, after %d of %d bytes", name, err, used, len(content))
		}
	}
}

func TestFileThatExpandsIsRefused(t *testing.T) {
	db := database(t)
	padded := append(db, make([]byte, maxUnused+8<<20)...)
	for name, pack := range map[string]func([]byte) []byte{
		"gzip":   gzipped,
		"zstd":   func(b []byte) []byte { return must(zstd.NewWriter(nil)).EncodeAll(b, nil) },
		"zip":    func(b []byte) []byte { return zipped(snapfileEntry{"db", b}) },
		"tar.gz": func(b []byte) []byte { return gzipped(tarred(snapfileEntry{"db", b})) },
	} {
		if got, _, err := read(t, pack(padded)); err == nil || len(got) > len(db)+maxUnused {
			t.Errorf("%s: %d bytes were unpacked: %v", name, len(got), err)
		}
		if _, _, err := read(t, pack(padded[:len(db)+16<<20])); err != nil {
			t.Errorf("%s: the file of a member, which bbolt has grown: %v", name, err)
		}
	}
	if got, _, err := read(t, padded); err != nil || len(got) != len(padded) {
		t.Errorf("the unpacked file: %d bytes, %v", len(got), err)
	}
}

// The limit follows the newer meta page, which knows a database that one transaction has grown.
func TestSizeIsOfTheNewerMetaPage(t *testing.T) {
	path := filepath.Join(t.TempDir(), "db")
	db := must(bolt.Open(path, 0o600, &bolt.Options{NoSync: true}))
	defer db.Close()
	for i := range byte(2) { // each page is the newer one once
		var size int64
		if err := errors.Join(db.Update(func(tx *bolt.Tx) error {
			return must(tx.CreateBucket([]byte{i})).Put([]byte("key"), make([]byte, 1<<20))
		}), db.View(func(tx *bolt.Tx) error {
			size = tx.Size()
			return nil
		})); err != nil {
			t.Fatal(err)
		}
		if got := must(checkStart(bytes.NewReader(must(os.ReadFile(path))))).size; got != size {
			t.Errorf("after transaction %d: %d bytes, want %d", i, got, size)
		}
	}
}

func FuzzOpen(f *testing.F) {
	db := database(f)
	for _, seed := range [][]byte{gzipped(db), zipped(snapfileEntry{"db", db}), gzipped(tarred(snapfileEntry{"db", db}))} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, content []byte) {
		if got, _, err := read(t, content); err == nil {
			if _, err := checkStart(bytes.NewReader(got)); err != nil {
				t.Errorf("what was returned is no database: %v", err)
			}
		}
	})
}
