package keyfile

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/text/encoding/unicode"

	"github.com/requorum/requorum/internal/archive"
)

// A key file is readable as editors save it, and still after a rotation.
func TestKeyFileEncodings(t *testing.T) {
	key, err := archive.NewKeyPair()
	if err != nil {
		t.Fatal(err)
	}
	text := "# a comment\r\n" + key.Identity
	utf16, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(text)

	for _, c := range []struct {
		name, text string
		keysAfter  int
	}{{"plain", text, 2}, {"byte order mark", "\ufeff" + text, 2}, {"UTF-16", utf16, 1}} {
		path := filepath.Join(t.TempDir(), "key")
		if err := os.WriteFile(path, []byte(c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		file, err := Read(path)
		if err != nil {
			t.Fatalf("%s: %v", c.name, err)
		}

		_, err = file.Begin([]string{key.Recipient}, time.Now())
		if isRefused := err != nil && strings.Contains(err.Error(), "save it as UTF-8"); isRefused != (c.keysAfter == 1) {
			t.Errorf("%s: rotation: %v", c.name, err)
		}
		if file, err = Read(path); err != nil || len(file.Keys) != c.keysAfter {
			t.Errorf("%s: the file does not have %d keys after the rotation: %v", c.name, c.keysAfter, err)
		}
	}
}
