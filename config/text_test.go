package config

import (
	"encoding/binary"
	"strings"
	"testing"
	"unicode/utf16"
)

const typed = "clusters:\n  dcs:\n    endpoints: [http://127.0.0.1:2379]\n    stores: [main]\nstores:\n  " +
	"main: {file: /mnt/backups}\n"

func inUTF16(text string, order binary.AppendByteOrder) string {
	var b []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, unit)
	}
	return string(b)
}

// A configuration means the same in every encoding in which an editor saves it.
func TestEncodings(t *testing.T) {
	for name, text := range map[string]string{
		"plain":            typed,
		"byte order mark":  "\ufeff" + typed,
		"Windows lines":    strings.ReplaceAll(typed, "\n", "\r\n"),
		"UTF-16":           inUTF16("\ufeff"+typed, binary.LittleEndian),
		"UTF-16, big":      inUTF16("\ufeff"+typed, binary.BigEndian),
		"no final newline": strings.TrimSpace(typed),
	} {
		c, err := Parse("requorum.yaml", []byte(text), env(nil))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		if path := c.Stores["main"].File.Path; path != "/mnt/backups" {
			t.Errorf("%s: the store is %q", name, path)
		}
	}
	if _, err := Parse("requorum.yaml", []byte(inUTF16(typed, binary.LittleEndian)), env(nil)); err == nil {
		t.Error("UTF-16 without a byte order mark is accepted")
	}
}

// The error names the line and the character, which cannot be seen in an editor.
func TestOddCharacters(t *testing.T) {
	replace := func(old, new string) string { return strings.Replace(typed, old, new, 1) }
	for text, want := range map[string]string{
		"# Z\xfcrich\n" + typed: "requorum.yaml:1: the file is not UTF-8; save " +
			"it as UTF-8",
		replace("main]\n", "main] # \xb1\xb8\xb7\xdd\n"): "requorum.yaml:4: the file is not UTF-8",
		replace("    stores", "\tstores"):                "requorum.yaml:4: the line is indented with a tab",
		replace("stores: [", "stores:\u00a0["): "requorum.yaml:4: after the key is U+00A0, which " +
			"looks like a space",
		replace("    stores", "  \u00a0 stores"): "requorum.yaml:4: the line is indented with U+00A0",
		replace("file: /", "file:\u00a0/"):       "requorum.yaml:6: after the key is U+00A0",
		replace("stores: [", "stores\uff1a ["): "requorum.yaml:4: after the key is U+FF1A, which " +
			"looks like a colon",
		"```yaml\n" + typed + "```\n": "requorum.yaml:1: the line is a code fence",
		typed + "```\n":               "requorum.yaml:7: the line is a code fence",
		replace("/mnt/backups", "“/mnt/backups”"): "requorum.yaml:6: stores.main.file.path: the " +
			"quotation marks are not those of YAML",
		replace("[http://127.0.0.1:2379]", "[“127.0.0.1:2379”]"): "requorum.yaml:3: clusters.dcs.endpoints[0]: the " +
			"quotation marks are not those of YAML",
		replace("  main: {file: /mnt", "  main:\u00a0{file:/"): "requorum.yaml:6: after the key is U+00A0",
	} {
		_, err := Parse("requorum.yaml", []byte(text), env(nil))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}
