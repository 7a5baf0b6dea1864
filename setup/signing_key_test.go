package setup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
)

func TestSigningKeyInIdentityFile(t *testing.T) {
	pair, err := archive.NewKeyPair()
	if err != nil {
		t.Fatal(err)
	}
	key, err := newSigningKey()
	if err != nil {
		t.Fatal(err)
	}
	if !archive.HasSecretKey(key.secretLine()) {
		t.Error("the comment does not count as a secret")
	}

	for name, c := range map[string]struct {
		text     string
		mode     os.FileMode
		wantsKey bool
	}{
		"private":         {pair.Identity, 0o600, true},
		"of the service":  {pair.Identity + "\n" + key.Signer.Comment(), 0o640, true},
		"a damaged key":   {pair.Identity + "\n" + key.secretLine()[:40], 0o600, true},
		"readable by all": {pair.Identity, 0o644, false},
		"declined":        {pair.Identity + "\n" + declinedComment, 0o600, false},
	} {
		path := filepath.Join(t.TempDir(), "requorum.key")
		if os.WriteFile(path, []byte(c.text), c.mode) != nil || os.Chmod(path, c.mode) != nil {
			t.Fatal("cannot write", path)
		}
		for _, wantsChange := range []bool{true, false} {
			if hasChanged, err := readSignerRecord(path).Add(key); hasChanged != wantsChange || err != nil {
				t.Errorf("%s: changed is %v, %v", name, hasChanged, err)
			}
		}

		found, err := findEarlierKeys(path)
		if err != nil || found.Recipient != pair.Recipient || len(found.Named) != 1 {
			t.Fatalf("%s: the file is spoilt: %v", name, err)
		}
		if hasKey := string(found.Kept.PEM) == string(key.PEM); hasKey != c.wantsKey {
			t.Errorf("%s: has the key is %v", name, hasKey)
		}
	}

	// Without its line "# signer:", a key is revoked.
	path := filepath.Join(t.TempDir(), "requorum.key")
	if err := os.WriteFile(path, []byte(pair.Identity+"\n"+key.secretLine()), 0o600); err != nil {
		t.Fatal(err)
	}
	if found, err := findEarlierKeys(path); err != nil || found.Kept.PEM != nil {
		t.Errorf("a revoked key is used: %v", err)
	}
}

// The holder of a file with only the public half of the identity must not get a signing key.
func TestNoSigningKeyBesideARecipient(t *testing.T) {
	key, err := newSigningKey()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), "recipient")
	if err := os.WriteFile(path, []byte("age1abc\n"), 0o600); err != nil {
		t.Fatal(err)
	}

	_, err = readSignerRecord(path).Add(key)
	if text, _ := os.ReadFile(path); err == nil || strings.Contains(string(text), "#") {
		t.Errorf("the file has changed: %v", err)
	}
}

func TestSignersInVariablesExcludeNoKey(t *testing.T) {
	if got := keepListed([]config.Signer{"a"}, map[string]any{"signers": []any{"${SIGNER}"}}); len(got) != 1 {
		t.Errorf("got %v", got)
	}
}
