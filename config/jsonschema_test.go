package config

import (
	"bytes"
	"encoding/json"
	"os"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest/schematest"
)

// This file generates the JSON Schema from the types: go test -run JSONSchema -update. The schema has the keys, and
// the forms in which the reader accepts their values. It leaves the content of texts to the reader.

const chartSchemaFile = "../deploy/helm/requorum/values.schema.json"

// parseChecked is [Parse] for tests: each file that it accepts must pass the JSON Schema.
func parseChecked(file string, text []byte, lookup func(string) (string, bool)) (*Config, error) {
	c, err := Parse(file, text, lookup)
	if err == nil {
		schematest.MustPass(text)
	}
	return c, err
}

// A jsonSchema describes a value in draft 7, which editors and Helm 3 know. Each keyword applies only to its own type.
type jsonSchema struct {
	Draft       string   `json:"$schema,omitempty"`
	Description string   `json:"description,omitempty"`
	Types       []string `json:"type,omitempty"`
	Default     any      `json:"default,omitempty"`

	Pattern string      `json:"pattern,omitempty"`
	Minimum *int        `json:"minimum,omitempty"`
	Maximum *int        `json:"maximum,omitempty"`
	Items   *jsonSchema `json:"items,omitempty"`

	Required  []string               `json:"required,omitempty"`
	MinKeys   int                    `json:"minProperties,omitempty"`
	MaxKeys   int                    `json:"maxProperties,omitempty"`
	KeyNames  *jsonSchema            `json:"propertyNames,omitempty"`
	OtherKeys any                    `json:"additionalProperties,omitempty"` // false or a *jsonSchema
	Keys      map[string]*jsonSchema `json:"properties,omitempty"`
}

// A schemaWriter describes types. With the rows of the reference, it adds meanings and defaults.
type schemaWriter struct{ rows map[string]referenceRow }

func (w schemaWriter) describe(path string, t reflect.Type) *jsonSchema {
	const orVariable = `|\$\{`

	switch {
	case t.Kind() == reflect.Pointer:
		return w.describe(path, t.Elem())
	case t == reflect.TypeFor[Bytes](), t == reflect.TypeFor[Percent]():
		return &jsonSchema{Types: []string{"string", "number"}}
	case t == reflect.TypeFor[Duration](): // only 0 needs no unit
		return &jsonSchema{Types: []string{"string", "integer"}, Minimum: new(0), Maximum: new(0)}
	case isValue(t), t.Kind() == reflect.String:
		return &jsonSchema{Types: []string{"string"}}
	case t.Kind() == reflect.Int:
		return &jsonSchema{Types: []string{"integer", "string"}, Minimum: new(0),
			Pattern: `^[+-]?([0-9_]+|0[bBoOxX][0-9a-fA-F_]+)$` + orVariable}
	case t.Kind() == reflect.Bool:
		return &jsonSchema{Types: []string{"boolean", "string"},
			Pattern: `^([01tTfF]|true|True|TRUE|false|False|FALSE)$` + orVariable}
	case t.Kind() == reflect.Map:
		return &jsonSchema{Types: []string{"object"}, KeyNames: &jsonSchema{Pattern: nameForm.String()},
			OtherKeys: w.describe(path+".<name>", t.Elem())}
	case t.Kind() == reflect.Slice:
		s := &jsonSchema{Types: []string{"array"}, Items: w.describe(path+"[]", t.Elem())}
		if t == reflect.TypeFor[Crons]() || strings.HasSuffix(path, ".endpoints") {
			s.Types = append(s.Types, "string")
		}
		return s
	}
	return w.describeStruct(path, t)
}

var markdownLink = regexp.MustCompile(`\[([^]]+)\]\([^)]+\)`)

func (w schemaWriter) describeStruct(path string, t reflect.Type) *jsonSchema {
	s := &jsonSchema{Types: []string{"object"}, OtherKeys: false, Keys: map[string]*jsonSchema{}}
	if t == reflect.TypeFor[Store]() || t == reflect.TypeFor[Agent]() {
		s.MinKeys, s.MaxKeys = 1, 1
	}

	for _, f := range fields(t) {
		key := w.describe(join2(path, f.name), f.typ)
		s.Keys[f.name] = key
		if f.required {
			s.Required = append(s.Required, f.name)
		}
		if f.short {
			s.Types = append(s.Types, "string")
		}

		row, isDocumented := w.rows[join2(path, f.name)]
		key.Description = markdownLink.ReplaceAllString(row.meaning, "$1")
		if isDocumented && !f.isRemark() {
			_ = f.defaultNode().Decode(&key.Default) // TestDefaults decodes every default
		}
	}
	return s
}

// eachMapping calls change for a schema and all its keys, except those in lists, which Helm does not merge.
func (s *jsonSchema) eachMapping(change func(*jsonSchema)) {
	change(s)
	for _, key := range s.Keys {
		key.eachMapping(change)
	}
}

var (
	listOfWords = regexp.MustCompile(`\[\n(\s*"[^" ]+",?\n)+\s*\]`)
	loneType    = regexp.MustCompile(`\{\n\s*"type": \[.*\]\n\s*\}`)
)

// formatJSON indents a value, and leaves short parts on one line.
func formatJSON(t *testing.T, value any, prefix string) string {
	t.Helper()
	var b bytes.Buffer
	encoder := json.NewEncoder(&b)
	encoder.SetIndent(prefix, "  ")
	encoder.SetEscapeHTML(false)
	if err := encoder.Encode(value); err != nil {
		t.Fatal(err)
	}

	join := func(lines string) string {
		last := len(lines) - 1
		return lines[:1] + strings.Join(strings.Fields(lines[1:last]), " ") + lines[last:]
	}
	return loneType.ReplaceAllStringFunc(listOfWords.ReplaceAllStringFunc(b.String(), join), join)
}

func compareGenerated(t *testing.T, file, want string) {
	t.Helper()
	if *update {
		if err := os.WriteFile(file, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := os.ReadFile(file); string(got) != want {
		t.Errorf("%s differs from the types or the reference: run go test ./config -run JSONSchema -update",
			file)
	}
}

func TestJSONSchemaIsCurrent(t *testing.T) {
	s := schemaWriter{readReferenceRows(t)}.describe("", reflect.TypeFor[Config]())
	s.Draft, s.Description = "http://json-schema.org/draft-07/schema#", "The configuration of requorum."

	compareGenerated(t, schematest.File, formatJSON(t, s, ""))
}

// Helm reads no second file, so the definitions are the end of the chart's schema.
func TestJSONSchemaOfTheChartIsCurrent(t *testing.T) {
	store := schemaWriter{}.describe("store", reflect.TypeFor[Store]())
	settings := schemaWriter{}.describe("settings", reflect.TypeFor[Cluster]())
	notify := schemaWriter{}.describe("notify", reflect.TypeFor[Notify]())

	// In Helm, null removes a key. The chart counts the kinds of the store after that, and completes the settings.
	allowNull := func(s *jsonSchema) { s.Types = append(s.Types, "null") }
	store.eachMapping(allowNull)
	store.MinKeys, store.MaxKeys = 0, 0
	settings.eachMapping(allowNull)
	settings.eachMapping(func(s *jsonSchema) { s.Required = nil })

	const key = `  "definitions": `
	text, err := os.ReadFile(chartSchemaFile)
	written, _, found := strings.Cut(string(text), key)
	if !found {
		t.Fatalf("%s has no definitions: %v", chartSchemaFile, err)
	}
	definitions := formatJSON(t, map[string]*jsonSchema{"store": store, "settings": settings, "notify": notify}, "  ")
	compareGenerated(t, chartSchemaFile, written+key+definitions+"}\n")
}

func TestJSONSchemaAgreesWithTheReader(t *testing.T) {
	const valid = `{clusters: {dcs: {endpoints: "a:1,b:1", stores: [main], retention: {last: "3", within: 0}}},
  stores: {main: {s3: {bucket: b, path_style: "${YES}"}}, 2: {file: dir}}}`
	lookup := env(map[string]string{"YES": "true"})
	if _, err := parseChecked("requorum.yaml", []byte(valid), lookup); err != nil {
		t.Fatal(err)
	}

	for right, wrong := range map[string]string{
		"path_style": "pathStyle",
		"${YES}":     "maybe",
		"bucket: b,": "",
		"[main]":     "main",
		`"3"`:        "7d",
		"within: 0":  "within: 30",
		"dcs:":       "d.c.s:",
		"file: dir":  "file: dir, s3: {bucket: c}",
	} {
		text := []byte(strings.Replace(valid, right, wrong, 1))
		if _, err := Parse("requorum.yaml", text, lookup); err == nil || schematest.Check(text) == nil {
			t.Errorf("%q for %q: the reader or the schema accepts it; the reader returns %v", wrong, right, err)
		}
	}
}
