package config

import (
	"errors"
	"strings"
	"testing"
)

// A recovery switches a receiver off. It counts as off until it is back, or a person has deleted the comment.
func TestSwitchedOff(t *testing.T) {
	raw := []byte(`{"config": {"clusters": {"dcs": {"endpoints": ["http://a:2379"], "stores": ["main"]}},
		"stores": {"main": {"file": {"path": "/backups"}}},
		"notify": {"to": [{"webhook": {"url": "${MISSING}"}}, {"webhook": {"url": "${HOOK}"}}]}}}`)
	lookUp := func(name string) (string, bool) { return "https://hook.example", name == "HOOK" }
	text, _, err := FromManifest(raw)
	if err != nil {
		t.Fatal(err)
	}
	_, err = parseChecked("requorum.yaml", text, lookUp)
	problems, _ := errors.AsType[Problems](err)
	recovery, err := NewRecovery(raw, problems)
	if err != nil {
		t.Fatal(err)
	}
	recovery.SetAside(func(string) bool { return true })
	if text, _, err = recovery.Text(); err != nil {
		t.Fatal(err)
	}

	recovered := string(text)
	givenUp, _, _ := strings.Cut(recovered, "# Switched off")
	switchedOn := strings.Replace(recovered, "  to:\n", "  to:\n    - webhook: {url: 'https://new.example'}\n", 1)
	for file, want := range map[string]int{recovered: 1, givenUp: 0, switchedOn: 0} {
		cfg, err := parseChecked("requorum.yaml", []byte(file), lookUp)
		if err != nil {
			t.Fatal(err)
		}
		if got := cfg.findSwitchedOff(cfg.Clusters["dcs"], file); len(got) != want {
			t.Errorf("%q are off in\n%s", got, file)
		}
	}
}
