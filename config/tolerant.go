package config

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/setting"
)

// A strictness is which problems make a configuration invalid.
type strictness int

const (
	strict strictness = iota
	// tolerant accepts what a new machine lacks: any file, and the secrets and variables that only serve needs.
	tolerant
	// alone needs nothing that the file names: no other file, and no variable.
	alone
)

// serviceKey matches the keys that only serve uses.
var serviceKey = regexp.MustCompile(`^(notify|serve|election|clusters\.[^.]+\.heartbeat)($|[.\[])`)

// awaitableKey matches the keys of the files that serve reads for each message.
var awaitableKey = regexp.MustCompile(`^(notify\.to\[|clusters\.[^.]+\.heartbeat\.).*_file$`)

// acceptsAbsent reports whether the file of a key need not exist.
func (r *reader) acceptsAbsent(key string) bool {
	return r.strictness == tolerant || r.isRecovered && awaitableKey.MatchString(key)
}

// findAwaitedFiles sets [Config.AwaitedFiles], and warns of each.
func (c *Config) findAwaitedFiles() {
	for _, f := range filesIn(reflect.ValueOf(c), "") {
		if f.Key = strings.TrimPrefix(f.Key, "."); awaitableKey.MatchString(f.Key) && c.absent.Within(f.Key) {
			c.AwaitedFiles = append(c.AwaitedFiles, f)
			newChecker(c).Warn(f.Key, "there is no file "+f.Path+", so these messages are not sent", "put it back")
		}
	}
}

// isAwaited reports whether a key names one of [Config.AwaitedFiles].
func (c *Config) isAwaited(key string) bool {
	return slices.ContainsFunc(c.AwaitedFiles, func(f NamedFile) bool { return f.Key == key })
}

// LoadTolerant is like [Load], for a command that needs only a part of the configuration. It accepts files that do not
// exist, and incomplete settings of serve. The command calls [Config.Require] for each part that it uses.
func LoadTolerant(file string, lookup func(string) (string, bool)) (*Config, error) {
	return load(file, lookup, tolerant)
}

// ParseTolerant is to [Parse] what [LoadTolerant] is to [Load].
func ParseTolerant(file string, data []byte, lookup func(string) (string, bool)) (*Config, error) {
	return parse(file, data, lookup, tolerant)
}

// CheckAlone returns the [Problems] that a file has on every machine.
func CheckAlone(file string) error {
	_, err := load(file, func(string) (string, bool) { return "", false }, alone)
	return err
}

// Require returns [Problems] if a file does not exist that is named at one of the keys, or below it.
func (c *Config) Require(keys ...string) error {
	return slices.DeleteFunc(slices.Clone(c.absent), func(p Problem) bool {
		return !slices.ContainsFunc(keys, func(key string) bool { return isWithin(p.Key, key) })
	}).err()
}

// isWithin reports whether a key is another one, or below it.
func isWithin(key, outer string) bool {
	return key == outer || strings.HasPrefix(key, outer+".") || strings.HasPrefix(key, outer+"[")
}

// An absentFile is the error for a file that does not exist.
type absentFile struct{ fault *setting.Error }

func (e absentFile) Error() string { return e.fault.Error() }
func (e absentFile) Unwrap() error { return e.fault }
