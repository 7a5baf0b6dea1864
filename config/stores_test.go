package config

import (
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"testing"
)

// A store from a URL, written into a configuration file, is the same store.
func TestInlineStore(t *testing.T) {
	for url, want := range map[string]string{
		"s3://b/p?path_style=true&endpoint=http://127.0.0.1:1": `{"s3":{"bucket":"b","endpoint":"http://127.0.0.1:1",` +
			`"path_style":true,"prefix":"p"}}`,
		"file:///mnt/x": `{"file":{"path":"/mnt/x"}}`,
	} {
		st, err := ParseStoreURL(url)
		if err != nil {
			t.Fatal(err)
		}
		got, err := st.Inline()
		if err != nil || got != want {
			t.Errorf("%s: got %s, %v, want %s", url, got, err, want)
		}
		text := "clusters: {a: {endpoints: [http://h:1], stores: [main]}}\nstores: {main: " + got + "}\n"
		c, err := parseChecked("x.yaml", []byte(text), env(nil))
		if err != nil || !reflect.DeepEqual(c.Stores["main"], st) {
			t.Errorf("%s came back as %+v, %v", url, c, err)
		}
	}
}

// serve opens a store anew if a secret of it changed, in its file too.
func TestSecretsOfAStore(t *testing.T) {
	dir := t.TempDir()
	secret := filepath.Join(dir, "secret")
	write := func(text string) {
		if err := os.WriteFile(secret, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("one\n")
	c, err := parseChecked(filepath.Join(dir, "x.yaml"), []byte("clusters: {a: {endpoints: [http://h:1], stores: [s]}}\n"+
		"stores: {s: {s3: {bucket: b, access_key: k, secret_key_file: secret, session_token: token}}}\n"), env(nil))
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"one", "two"} {
		write(text)
		got, err := c.Stores["s"].Secrets()
		if want := []string{"secret_key_file=" + text, "session_token=token"}; err != nil || !slices.Equal(got, want) {
			t.Errorf("got %q, %v, want %q", got, err, want)
		}
	}
	if err := os.Remove(secret); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Stores["s"].Secrets(); err == nil {
		t.Error("a missing file is no error")
	}
}
