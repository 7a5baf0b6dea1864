package config

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func noVariables(string) (string, bool) { return "", false }

// Credentials of the command line reach the stores that had the same ones, and no other.
func TestStoresWithTheSameLogin(t *testing.T) {
	raw := []byte(`{"config": {
		"clusters": {"dcs": {"endpoints": ["http://a:2379"], "stores": ["main", "file", "key", "other", "ca", "role"]}},
		"stores": {
			"main": {"s3": {"bucket": "one", "access_key": "A", "secret_key_file": "/missing/a"}},
			"file": {"s3": {"bucket": "two", "access_key": "A", "secret_key_file": "/missing/a"}},
			"key": {"s3": {"bucket": "three", "access_key": "A", "secret_key_file": "/missing/copy"}},
			"other": {"s3": {"bucket": "four", "access_key": "B", "secret_key_file": "/missing/a"}},
			"ca": {"s3": {"bucket": "five", "access_key": "A", "secret_key_file": "/missing/a", "ca": "/missing/ca"}},
			"role": {"s3": {"bucket": "six"}}}}}`)
	text, _, err := FromManifest(raw)
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := Parse("requorum.yaml", text, noVariables)
	problems, _ := errors.AsType[Problems](err)
	recovery, err := NewRecovery(raw, problems)
	if err != nil {
		t.Fatal(err)
	}

	if got := recovery.UseLoginOf("main", cfg.Stores["role"]); !slices.Equal(got, []string{"file", "key", "main"}) {
		t.Errorf("the login goes to %v", got)
	}
	recovery.SetAside(func(store string) bool { return store == "main" })
	if !slices.Equal(recovery.Aside, []string{"stores.ca", "stores.other"}) {
		t.Errorf("switched off are %v", recovery.Aside)
	}
}

// Only a recovered configuration may lack the secret files of its messages, and no other file.
func TestAwaitedFiles(t *testing.T) {
	text, _, err := FromManifest([]byte(`{"config": {"stores": {"main": {"file": {"path": "/backups"}}},
		"clusters": {"dcs": {"endpoints": ["http://a:2379"], "stores": ["main"], "heartbeat": {"url_file": "/missing/a"}}},
		"notify": {"to": [{"webhook": {"url_file": "/missing/b", "token_file": "/missing/c"}}]}}}`))
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := Parse("requorum.yaml", text, noVariables)
	if err != nil || len(cfg.AwaitedFiles) != 3 || len(cfg.Warnings) < 3 {
		t.Fatalf("%v in\n%s", err, text)
	}

	for _, wrong := range []string{"\n" + string(text), string(text) + "serve: {token_file: /missing/d}\n"} {
		if _, err := Parse("requorum.yaml", []byte(wrong), noVariables); err == nil {
			t.Errorf("no problem in\n%s", wrong)
		}
	}
}

func TestEditOfTheLogin(t *testing.T) {
	const cluster = "clusters:\n  dcs:\n    members:\n      - host: ssh://ann@a:22\n" +
		"    control_plane: [ssh://ann@b, local]\n"
	for _, section := range []string{"", "ssh:\n  sudo: true\n", "ssh:\n  local_user: ann\n  sudo: true\n"} {
		edit := NewEdit([]byte(cluster+section), "dcs")
		edit.SetLocalUser("bob")
		edit.DropSSHUsers()

		text, err := edit.Text()
		got := string(text)
		if err != nil || strings.Contains(got, "ann") || !strings.Contains(got, "\n  local_user: bob\n") ||
			!strings.Contains(got, "ssh://a:22") || strings.Contains(got, "sudo") != (section != "") {
			t.Errorf("%v in\n%s", err, got)
		}
	}
}
