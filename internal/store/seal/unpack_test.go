package seal

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
)

func TestUnpack(t *testing.T) {
	want := bytes.Repeat([]byte("a snapshot"), 100_000)
	compress := map[string]func(io.Writer) io.WriteCloser{
		"gzip": func(w io.Writer) io.WriteCloser { return gzip.NewWriter(w) },
		"zstd": func(w io.Writer) io.WriteCloser {
			z, err := zstd.NewWriter(w)
			if err != nil {
				t.Fatal(err)
			}
			return z
		},
	}
	files := map[string][]byte{"plain": want, "short": []byte("x"), "empty": nil}
	for name, writer := range compress {
		var b bytes.Buffer
		w := writer(&b)
		if _, err := w.Write(want); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		files[name] = b.Bytes()
	}
	files["zip"] = archived(t, map[string][]byte{"snapshots/": nil, "snapshots/etcd.db": want})
	for name, content := range files {
		got, err := unpacked(t, content)
		expected := want
		if name == "short" || name == "empty" {
			expected = content
		}
		if err != nil || !bytes.Equal(got, expected) {
			t.Errorf("%s: %d bytes, %v; want %d", name, len(got), err, len(expected))
		}
	}
	if _, err := unpacked(t, archived(t, map[string][]byte{"a": want, "b": want})); err == nil ||
		!strings.Contains(err.Error(), "2 files") {
		t.Errorf("an archive with two files: %v", err)
	}
	const bzip2 = "QlpoOTFBWSZTWfEtnEsAAACRgEAAIEHMACAAIgZHoQwIwZXM8gu5IpwoSHiWziWA"
	if got, err := unpacked(t, decoded(t, bzip2)); err != nil || string(got) != "a snapshot" {
		t.Errorf("bzip2: %q, %v", got, err)
	}
	var archive, packed bytes.Buffer
	w := tar.NewWriter(&archive)
	if err := w.WriteHeader(&tar.Header{Name: "etcd.db", Mode: 0o600}); err != nil {
		t.Fatal(err)
	}
	z := gzip.NewWriter(&packed)
	if _, err := z.Write(archive.Bytes()); err != nil || z.Close() != nil {
		t.Fatal(err)
	}
	for advice, content := range map[string][]byte{"tar archive": archive.Bytes(), "a tar archive": packed.Bytes(),
		"xz -d": []byte("\xfd7zXZ\x00\x00\x04")} {
		if _, err := unpacked(t, content); err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("%q is not in the error %v", advice, err)
		}
	}
	for _, name := range []string{"gzip", "zstd", "zip"} {
		if _, err := unpacked(t, files[name][:len(files[name])/2]); err == nil {
			t.Errorf("%s: half of the file is accepted", name)
		}
	}
}

func decoded(t *testing.T, text string) []byte {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func unpacked(t *testing.T, content []byte) ([]byte, error) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	r, err := Unpack(f)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	return io.ReadAll(r)
}

func archived(t *testing.T, files map[string][]byte) []byte {
	t.Helper()
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for name, content := range files {
		f, err := w.Create(name)
		if err != nil {
			t.Fatal(err)
		}
		if strings.HasSuffix(name, "/") {
			continue
		}
		if _, err := f.Write(content); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}
