package config

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// TestReleasedFilesLoad loads configurations that a released requorum reads. Each must have the values in its golden
// file; keys that were added since may have more.
func TestReleasedFilesLoad(t *testing.T) {
	// Without a cache directory, the default spool is the same for all users.
	t.Setenv("HOME", "")
	t.Setenv("XDG_CACHE_HOME", "")

	files, err := filepath.Glob("testdata/released/*.yaml")
	if err != nil || len(files) == 0 {
		t.Fatal("no files", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".yaml"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			dir := t.TempDir()
			if err := os.Mkdir(filepath.Join(dir, "files"), 0o700); err != nil {
				t.Fatal(err)
			}
			for _, name := range regexp.MustCompile(`\bfiles/[\w.-]+`).FindAllString(string(text), -1) {
				if err := os.WriteFile(filepath.Join(dir, name), []byte("x\n"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			c, err := parseChecked(filepath.Join(dir, "requorum.yaml"), text, func(name string) (string, bool) {
				values := map[string]string{"NUMBER": "12", "DURATION": "2d", "TRUTH": "true",
					"AGE_RECIPIENT": "age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9"}
				if name == "CLIENT" || strings.HasSuffix(name, "URL") {
					return "http://127.0.0.1:1", true
				}
				if value, ok := values[name]; ok {
					return value, true
				}
				return "value-of-" + name, true
			})
			if err != nil {
				t.Fatal(err)
			}
			got := values("", reflect.ValueOf(c))
			for i := range got {
				got[i] = strings.ReplaceAll(got[i], dir+"/", "")
			}
			golden := strings.TrimSuffix(file, ".yaml") + ".golden"
			if _, err := os.Stat(golden); *update && os.IsNotExist(err) { // what was released stays as it was
				if err := os.WriteFile(golden, []byte(strings.Join(got, "\n")+"\n"), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(golden)
			if err != nil {
				t.Fatal(err)
			}
			for line := range strings.Lines(string(want)) {
				if line = strings.TrimSuffix(line, "\n"); !slices.Contains(got, line) {
					t.Errorf("the configuration lacks the value %s", line)
				}
			}
		})
	}
}

// values lists the values in a configuration, one "key = value" each. Secrets show.
func values(key string, v reflect.Value) (all []string) {
	if s, ok := v.Interface().(Secret); ok {
		return []string{key + " = " + s.Reveal()}
	}
	switch v.Kind() {
	case reflect.Pointer:
		if !v.IsNil() {
			return values(key, v.Elem())
		}
	case reflect.Map:
		for _, name := range v.MapKeys() {
			all = append(all, values(join2(key, name.String()), v.MapIndex(name))...)
		}
	case reflect.Slice:
		for i := range v.Len() {
			all = append(all, values(fmt.Sprintf("%s[%d]", key, i), v.Index(i))...)
		}
	case reflect.Struct:
		for _, f := range reflect.VisibleFields(v.Type()) {
			name, _, _ := strings.Cut(f.Tag.Get("yaml")+f.Tag.Get("key"), ",")
			if name != "" && name != "-" {
				all = append(all, values(join2(key, name), v.FieldByIndex(f.Index))...)
			}
		}
	default:
		return []string{fmt.Sprintf("%s = %v", key, v.Interface())}
	}
	slices.Sort(all)
	return all
}
