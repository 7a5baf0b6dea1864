package decide

import (
	"os"
	"strings"
	"testing"
)

// Scripts match the names of rules in the JSON of an error, so the manual lists every rule.
func TestManualNamesEveryRule(t *testing.T) {
	const path = "../../docs/reference/refusals.md"
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, rule := range policy {
		if !strings.Contains(string(page), "`"+string(rule.id)+"`") {
			t.Errorf("%s does not name the rule %s", path, rule.id)
		}
	}
}
