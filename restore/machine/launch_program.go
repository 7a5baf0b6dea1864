package machine

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/requorum/requorum/restore/hostapi"
)

// etcdMain is a function that every etcd server has, and whose name stays in a stripped binary.
const etcdMain = "/etcdmain.Main"

// isEtcdBinary reports whether a file is the compiled etcd server. It is false for a script, for a launcher such as
// snap's, and for a file that the account cannot read.
func isEtcdBinary(a Account, program string) bool {
	f, err := a.Open(program)
	if err != nil {
		return false
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return false
	}
	window := make([]byte, 256<<10)
	for offset := int64(0); ; offset += int64(len(window) - len(etcdMain)) {
		n, err := f.ReadAt(window, offset)
		switch {
		case offset == 0 && bytes.HasPrefix(window, []byte("#!")):
			return false
		case bytes.Contains(window[:n], []byte(etcdMain)):
			return true
		case err != nil:
			return false
		}
	}
}

var etcdVersion = regexp.MustCompile(`(?i)etcd version: v?(\d+\.\d+\.\d+)`)

// AskVersion asks a program for its version. It returns "" without running the program if that is not known to be
// etcd, because a script can ignore its arguments and start a server.
func AskVersion(ctx context.Context, as Account, program string) string {
	if !filepath.IsAbs(program) || !strings.HasPrefix(filepath.Base(program), "etcd") || !isEtcdBinary(as, program) {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	out, err := as.Run(ctx, program, "--version")
	if err != nil {
		return ""
	}
	if m := etcdVersion.FindSubmatch(out); m != nil {
		return string(m[1])
	}
	return ""
}

// AskFlags lets a program that has told its version parse its arguments, because only it knows which flags it has.
// With --version, etcd ends before it does anything else.
func (l Launch) AskFlags(ctx context.Context, as Account) []hostapi.Problem {
	program, args := l.Flags.Program, l.args
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	refuses := func(args []string) bool {
		_, err := as.Run(ctx, program, append([]string{"--version"}, args...)...)
		exit, _ := errors.AsType[*exec.ExitError](err)
		return exit != nil && exit.ExitCode() == 2
	}
	if len(args) == 0 || !refuses(args) {
		return nil
	}
	flag := ""
	for i, arg := range slices.Backward(args) {
		if strings.HasPrefix(arg, "-") {
			if flag, _, _ = strings.Cut(arg, "="); !refuses(args[:i]) {
				break
			}
		}
	}

	found := hostapi.Problem{Check: hostapi.FlagsCheck, Warn: l.wrapped,
		Detail: fmt.Sprintf("%s would not start: it does not know %s, or its value", program, flag)}
	file := l.FindFileWith(flag)
	if file != "" {
		found.Detail += "; " + l.Flags.From + " has it from " + file
		found.Origin = l.Flags.From
	}
	return []hostapi.Problem{found}
}

var imageTag = regexp.MustCompile(`:v?(\d+\.\d+\.\d+)`)

// versionOfImage returns the version in an image's tag, such as registry.k8s.io/etcd:3.5.15-0.
func versionOfImage(image string) string {
	if m := imageTag.FindStringSubmatch(image); m != nil {
		return m[1]
	}
	return ""
}
