package setup

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/setting"
)

// This file hands on the variables of a shell, through [config.EnvironmentFile].

// A variable is one that the service or cron needs.
type variable struct {
	value    string
	isSecret bool
}

// variables are by their names.
type variables map[string]variable

// networkVariables returns those with which this process reaches stores and receivers of alerts.
func networkVariables() variables {
	found := variables{}
	for _, name := range []string{"HTTPS_PROXY", "HTTP_PROXY", "NO_PROXY"} {
		if value := cmp.Or(os.Getenv(name), os.Getenv(strings.ToLower(name))); value != "" { // as Go chooses
			found[name] = variable{value: value, isSecret: strings.Contains(value, "@")}
		}
	}
	for _, name := range []string{"SSL_CERT_FILE", "SSL_CERT_DIR"} {
		if value := os.Getenv(name); value != "" {
			found[name] = variable{value: value}
		}
	}
	return found
}

// namedVariables returns those that a configuration names. Each counts as a secret, as most of them are.
func namedVariables(configFile string) variables {
	ofEachUser := []string{"HOME", "USER", "LOGNAME", "PATH", "SHELL"}

	found := variables{}
	for name, value := range config.NamedVariables(configFile) {
		if !slices.Contains(ofEachUser, name) {
			found[name] = variable{value: value, isSecret: true}
		}
	}
	return found
}

// loginVariables returns the variables that have the same effect as the keys of a login.
func loginVariables(login setting.Login) variables {
	nameOf := map[string]string{
		"access_key":       "AWS_ACCESS_KEY_ID",
		"secret_key_file":  "AWS_SECRET_ACCESS_KEY",
		"region":           "AWS_REGION",
		"endpoint":         "AWS_ENDPOINT_URL_S3",
		"ca":               "AWS_CA_BUNDLE",
		"account_key_file": "AZURE_STORAGE_KEY",
	}

	found := variables{}
	for key, value := range login.Settings {
		if value != "" {
			found[nameOf[key]] = variable{value: value}
		}
	}
	if !login.Secret.IsZero() {
		found[nameOf[login.SecretKey]] = variable{value: login.Secret.Reveal(), isSecret: true}
	}
	return found
}

// missingIn returns the variables that are not saved with their present value.
func (v variables) missingIn(saved config.Variables) variables {
	missing := maps.Clone(v)
	maps.DeleteFunc(missing, func(name string, wanted variable) bool {
		value, isSaved := saved[name]
		if !isSaved && strings.HasSuffix(name, "_PROXY") {
			value, isSaved = saved[strings.ToLower(name)]
		}
		return isSaved && value == wanted.value
	})
	return missing
}

func (v variables) names() []string { return slices.Sorted(maps.Keys(v)) }

// addTo returns the text of an environment file with the variables. It removes their old lines, which can have an old
// password. A value over several lines stays, and the later assignment counts.
func (v variables) addTo(text string) string {
	var b strings.Builder
	before := config.ParseEnvironment(text)
	for line := range strings.Lines(text) {
		name, _, _ := strings.Cut(strings.TrimSpace(line), "=")
		_, isReplaced := v[name]
		isWhole := config.ParseEnvironment(line)[name] == before[name]
		if !isReplaced || !isWhole {
			b.WriteString(strings.TrimSuffix(line, "\n") + "\n")
		}
	}

	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`)
	for _, name := range v.names() {
		fmt.Fprintf(&b, "%s=\"%s\"\n", name, escape.Replace(v[name].value))
	}
	return b.String()
}

// save adds the variables to an environment file. Only its owner, and the service, can read it afterwards.
func (v variables) save(path string) error {
	if len(v) == 0 {
		return nil
	}

	text, err := disk.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return ReplaceFile(path, []byte(v.addTo(string(text))))
}
