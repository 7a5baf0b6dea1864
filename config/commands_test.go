package config

import (
	"strings"
	"testing"

	"filippo.io/age"
)

func parseWithCommands(lines string) (*Config, error) {
	return parseChecked("requorum.yaml", []byte("stores: {main: {file: {path: /backups}}}\nclusters:\n  dcs:\n"+
		"    endpoints: [http://127.0.0.1:2379]\n    stores: [main]\n"+lines), env(nil))
}

func TestCommandsAreStoredOnlyEncrypted(t *testing.T) {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		t.Fatal(err)
	}
	c, err := parseWithCommands("    recipients: [" + key.Recipient().String() + "]\n" +
		"    agents: [{command: {name: insert, run: probe --password first-secret}}]\n" +
		"    after_restore: {run: restart --token second-secret}\n")
	if err != nil {
		t.Fatal(err)
	}
	stored, err := c.Sanitized("dcs")
	if err != nil || strings.Contains(string(stored), "-secret") {
		t.Fatalf("the manifest gets %s: %v", stored, err)
	}
	whole, err := Unseal(stored, []age.Identity{key})
	if err != nil {
		t.Fatal(err)
	}
	file, _, err := FromManifest(whole)
	if err != nil || strings.Count(string(file), "-secret") != 4 { // in the list at its head, and in their places
		t.Errorf("the recovered file is %s: %v", file, err)
	}
}

func TestBlankCommandsAreRefused(t *testing.T) {
	_, err := parseWithCommands("    agents: [{command: {name: a, run: ' '}}]\n" +
		"    after_restore: {run: a, deadline: 0s}\n")
	for _, want := range []string{"command.run: it is empty", "after_restore.deadline"} {
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("the error lacks %q: %v", want, err)
		}
	}
}
