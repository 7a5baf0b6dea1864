package config

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/setting"
)

// ExpandHome replaces ~ or ~USER at the beginning of a path. No shell does that in a file, after a question, or in
// --store=~/DIR.
func ExpandHome(path string) (string, error) {
	first, rest, _ := strings.Cut(path, "/")
	name, isHome := strings.CutPrefix(first, "~")
	if !isHome {
		return path, nil
	}

	home, err := findHome(name)
	if err != nil {
		return "", err
	}

	return filepath.Abs(filepath.Join(home, rest))
}

// findHome returns the home directory of a user. An empty name means the user of this process.
func findHome(name string) (string, error) {
	var account process.User
	var err error
	switch home := os.Getenv("HOME"); {
	case name != "":
		account, err = process.LookupUser(name)
	case home != "":
		return home, nil
	default: // as in a unit of systemd
		account, err = process.CurrentUser()
	}
	if err != nil {
		return "", err
	}

	return account.Home, nil
}

// resolve returns the absolute path for the value of a key. Relative paths begin at the directory of the configuration.
func (r *reader) resolve(key, path string) (string, error) {
	if filepath.IsAbs(path) {
		return filepath.Clean(path), nil
	}

	literal := filepath.Join(r.dir, path)
	if !strings.HasPrefix(path, "~") {
		return literal, nil
	}

	// Released versions have taken ~ for a name. Their backups and captured changes must stay in use.
	if mayExist(literal) {
		at := r.at[key]
		r.misplaced = append(r.misplaced, Problem{File: r.file, Line: at.line, Column: at.column, Key: key,
			What:   literal + " exists, so it is used instead of the home directory",
			Advice: "move it there while requorum is stopped, or write " + setting.Scalar("./"+path)})
		return literal, nil
	}

	inHome, err := ExpandHome(path)
	if err != nil {
		return "", setting.NewError("the home directory in "+quote(path)+" is unknown: "+err.Error(),
			"write an absolute path")
	}

	return inHome, nil
}

// mayExist reports whether a path exists, or cannot be inspected.
func mayExist(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}
