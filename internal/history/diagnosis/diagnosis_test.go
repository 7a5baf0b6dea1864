package diagnosis

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"
	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/text/advice"
)

var update = flag.Bool("update", false, "rewrite the causes in testdata")

// Each scenario is a section with facts, and one with the causes that follow from them.
func TestScenarios(t *testing.T) {
	for _, path := range []string{"testdata/outages.txt", "testdata/doubts.txt"} {
		archive, err := txtar.ParseFile(path)
		if err != nil {
			t.Fatal(err)
		}
		for pair := range slices.Chunk(archive.Files, 2) {
			got := render(Find(decodeFacts(t, pair[0].Data)))
			if strings.TrimSpace(got) != strings.TrimSpace(string(pair[1].Data)) && !*update {
				t.Errorf("%s:\n%s\nwant:\n%s", pair[0].Name, got, pair[1].Data)
			}
			pair[1].Data = []byte(got + "\n")
		}
		if *update {
			if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// decodeFacts reads YAML by way of JSON, which matches the names of fields in any case.
func decodeFacts(t *testing.T, text []byte) Facts {
	t.Helper()
	var tree map[string]any
	readErr := yaml.Unmarshal(text, &tree)
	data, writeErr := json.Marshal(tree)
	decoder := json.NewDecoder(bytes.NewReader(data))
	decoder.DisallowUnknownFields()
	f := Facts{Cluster: "dcs"}
	if err := errors.Join(readErr, writeErr, decoder.Decode(&f)); err != nil {
		t.Fatalf("%v in:\n%s", err, text)
	}
	if f.Disks != nil {
		f.Disks.Voters = len(f.Members)
	}
	return f
}

func render(causes []Cause) (text string) {
	for _, c := range causes {
		label := "  remedy"
		if c.Remedy == nil {
			label = "  by hand"
		}
		text += fmt.Sprintf("%s: %s\n%s", c.Kind, c.What, advice.Of(c.Choices()...).List(label))
	}
	return text
}
