package setup

import (
	"context"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/restore/ssh"
)

// This file finds the scripts of a member's status command that another user can change. The daily check runs that
// command as root.

// A Changeable is a file that another user can change, with the file or directory that allows it. The zero value means
// that there is none.
type Changeable struct {
	File string `json:"file"`
	Open string `json:"open"`
}

// refusal returns the error of the daily check for the file, or nil. where is "", or begins with a space.
func (c Changeable) refusal(where string) error {
	if c.Open == "" {
		return nil
	}
	return fmt.Errorf("the daily check runs as root, and does not use %s%s, because another user can change it: %s && %s",
		message.SafeLine(c.File), where, message.QuoteCommand("chown", "root", c.Open), message.QuoteCommand("chmod", "go-w",
			c.Open))
}

// findChangeable returns the first of the files that another user can change.
func findChangeable(files []string) (Changeable, error) {
	for _, file := range files {
		open, err := disk.FindChangeable(file)
		if err != nil || open != "" {
			return Changeable{File: file, Open: open}, err
		}
	}
	return Changeable{}, nil
}

// FindChangeableScript returns a program or script of a shell command that another user of this machine can change. It
// does not see what those run in turn.
func FindChangeableScript(command string) (Changeable, error) {
	return findChangeable(findScripts(command))
}

var (
	interpreter = regexp.MustCompile(`^(\.|source|(ba|da|k|z)?sh|python[\d.]*|perl|ruby)$`)
	// prefix matches the words that can precede a program: those of the shell, wrappers, their limits, and variables.
	prefix = regexp.MustCompile(`^(if|then|else|elif|while|until|do|!|[({]|exec|command|env|nice|nohup|timeout|` +
		`\d[\d.]*[smh]?|\w+=.*|-.*)$`)
	substitution = regexp.MustCompile("\\$\\(([^()]*)\\)|`([^`]*)`")
)

// findScripts returns the programs and scripts that a shell command runs. It leaves out files that the command only
// reads or names, such as a PID file, because they can belong to etcd's user.
func findScripts(text string) (files []string) {
	for _, inner := range substitution.FindAllStringSubmatch(text, -1) {
		files = append(files, findScripts(inner[1]+inner[2])...)
	}

	dir := "/" // as in process.RunShell
	inDir := func(path string) string {
		if filepath.IsAbs(path) {
			return path
		}
		return filepath.Join(dir, path)
	}

	for _, words := range splitCommands(text) {
		program, operand := words[0], first(withoutPrefix(words[1:]))
		if strings.Contains(program, "/") {
			files = append(files, inDir(program))
		} else if found, err := exec.LookPath(program); err == nil { // else the shell has it built in
			files = append(files, found)
		}

		isInterpreter := interpreter.MatchString(filepath.Base(program))
		switch {
		case program == "cd":
			dir = inDir(operand)
		case isInterpreter && slices.ContainsFunc(words, isInlineFlag):
			files = append(files, findScripts(operand)...)
		case isInterpreter && operand != "":
			files = append(files, inDir(operand))
		}
	}
	return files
}

// splitCommands returns the words of each command in a text, from its program on.
func splitCommands(text string) (commands [][]string) {
	words, _ := process.SplitWords(strings.ReplaceAll(text, "\n", ";"))
	for len(words) > 0 {
		end := slices.IndexFunc(append(words, ";"), process.EndsCommand)
		if command := withoutPrefix(words[:end]); len(command) > 0 {
			commands = append(commands, command)
		}
		words = words[min(end+1, len(words)):]
	}
	return commands
}

func withoutPrefix(words []string) []string {
	for len(words) > 0 && prefix.MatchString(words[0]) {
		words = words[1:]
	}
	return words
}

// isInlineFlag reports whether a word is the flag -c of a shell, alone or after other flags.
func isInlineFlag(word string) bool {
	return strings.HasPrefix(word, "-") && !strings.HasPrefix(word, "--") && strings.HasSuffix(word, "c")
}

// refuseChangeableOn is [refuseChangeable] for the status command of a member on another machine. It accepts a machine
// that cannot be asked, because no command runs there.
func refuseChangeableOn(ctx context.Context, host *ssh.Host, m config.Member) error {
	if m.Service.Status == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, cluster.HostTimeout)
	defer cancel()

	var found Changeable
	inOneLine := strings.NewReplacer("\n", ";", "\t", " ").Replace(m.Service.Status) // which every shell can quote
	err := askHost(ctx, host, message.QuoteCommand("changeable", "--", inOneLine), &found)
	if err != nil && host.Check(ctx) == nil {
		return fmt.Errorf("inspect the status command of %s: %w", m.Name, err)
	}
	return found.refusal(" on the machine of " + m.Name)
}
