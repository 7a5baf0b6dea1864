package setup

import (
	"maps"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
)

func TestVariablesReplaceOnlyTheirOwnLines(t *testing.T) {
	const proxy = "http://ann:a\"b\\c$d`e'f#g@proxy:3128"
	before := "# ours\nHTTPS_PROXY=http://ann:old-secret@proxy:3128\nKEPT='two\nlines'\nLAST=unended"
	after := variables{"HTTPS_PROXY": {value: proxy}}.addTo(before)

	want := config.Variables{"HTTPS_PROXY": proxy, "KEPT": "two\nlines", "LAST": "unended"}
	if got := config.ParseEnvironment(after); !maps.Equal(got, want) {
		t.Errorf("the variables are %q", got)
	}
	if strings.Contains(after, "old-secret") || !strings.HasPrefix(after, "# ours\n") {
		t.Errorf("the file is\n%s", after)
	}
}
