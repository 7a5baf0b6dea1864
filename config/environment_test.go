package config

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestShellReplacesSavedVariables(t *testing.T) {
	saved := Variables{"HTTPS_PROXY": "p", "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "s", "TOKEN": "t"}
	for inShell, want := range map[string]string{
		"OTHER":       "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY HTTPS_PROXY TOKEN",
		"TOKEN":       "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY HTTPS_PROXY",
		"https_proxy": "AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY TOKEN",
		"AWS_PROFILE": "HTTPS_PROXY TOKEN",
	} {
		used := saved.Beside(func(name string) string { return Variables{inShell: "set"}[name] })
		if got := strings.Join(slices.Sorted(maps.Keys(used)), " "); got != want {
			t.Errorf("beside %s, it uses %s", inShell, got)
		}
	}
}

func TestChangeableEnvironmentIsNotRead(t *testing.T) {
	file := filepath.Join(t.TempDir(), "requorum.yaml")
	if err := os.WriteFile(EnvironmentFile(file), []byte("TOKEN=t\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadEnvironment(file); err != nil || got["TOKEN"] != "t" {
		t.Errorf("a private file gives %v, %v", got, err)
	}

	if err := os.Chmod(EnvironmentFile(file), 0o666); err != nil {
		t.Fatal(err)
	}
	if got, err := ReadEnvironment(file); err == nil || len(got) > 0 {
		t.Errorf("a file that everyone can change gives %v, %v", got, err)
	}
}

// The values are those that systemd gives to a service.
func TestEnvironmentIsReadAsMeant(t *testing.T) {
	for text, want := range map[string]string{
		"A=pass#word":                          "pass#word",
		"A=#password\n":                        "#password",
		"A='pass #word' \n":                    "pass #word",
		`A="pass #word"`:                       "pass #word",
		`A=pass\ #word`:                        "pass #word",
		"A=it's \"so\"":                        `it's "so"`,
		"A=pa$$w0rd$x":                         "pa$$w0rd$x",
		`A='${B}\n'`:                           `${B}\n`,
		`A="\${B}\\\"\d"`:                      `${B}\"\d`,
		"A='two\nexport B=lines'\n":            "two\nexport B=lines",
		"A=one,\\\ntwo\n":                      "one,two",
		"# caf\xe9\r\n\r\n A = x y \r\nB=\r\n": "x y",
		"A=\"x\"\r\n; B=y":                     "x",
		"\ufeff# the share\nA=x":               "x",
		"set -a\nA=x\nexport A\n":              "x",
	} {
		if problems, got := checkEnvironment("f", text), ParseEnvironment(text)["A"]; problems != nil || got != want {
			t.Errorf("%q gives %q, want %q: %v", text, got, want, problems)
		}
	}
}

func TestEnvironmentMistakeNamesItsLine(t *testing.T) {
	for text, want := range map[string][]int{
		"A=1\nexport B=secret\nC=3":         {2},
		"A=/secret # the share\n":           {1},
		"A=\"secret\" # the share\r\nB=2":   {1},
		"A= # secret":                       {1},
		"A='x\ny'\n\nB=secret ; why\nC: 3":  {4, 5},
		"\ufeffA=secret":                    {1},
		"\xff\xfeA\x00=\x00":                {1},
		"A=\"secret\nB=2\n":                 {1},
		"A=\"secret\nB=\"2\n":               {1},
		`A='it'\''s secret'`:                {1},
		`A=DOMAIN\secret`:                   {1},
		"A=secret\\\nB=2":                   {1},
		"A=secret\\\r\nB=2":                 {1},
		"# secret\\\nB=2":                   {1},
		"A=secret\rB=2\r":                   {1},
		"A=secret\xe9":                      {1},
		"A=$HOME/secret\nB=\"${C}\"":        {1, 2},
		"PATH=/secret:$PATH\nB=$(cat f)":    {1, 2},
		"A-B=secret\nsource secret\nsecret": {1, 2, 3},
	} {
		file := filepath.Join(t.TempDir(), "requorum.yaml")
		if err := os.WriteFile(EnvironmentFile(file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		_, err := ReadEnvironment(file)
		problems, _ := errors.AsType[Problems](err)
		var lines []int
		for _, p := range problems {
			lines = append(lines, p.Line)
		}
		if !slices.Equal(lines, want) || strings.Contains(problems.Error(), "secret") {
			t.Errorf("%q: want mistakes in the lines %v, without their text; got %v", text, want, err)
		}
	}
}

func FuzzEnvironment(f *testing.F) {
	f.Add("\ufeff# a\\\nexport A=1\r\nB='x\ny' # c\nC=\\")
	f.Fuzz(func(t *testing.T, text string) {
		for _, p := range checkEnvironment("f", text) {
			if p.Line < 1 || p.Line > 1+strings.Count(text, "\n") {
				t.Errorf("%q has no line %d", text, p.Line)
			}
		}
	})
}
