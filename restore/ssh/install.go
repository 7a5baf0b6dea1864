package ssh

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"debug/elf"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"time"

	gossh "golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/requorum/requorum/internal/hosts/hostrpc"
)

// probeScript is the first command on a host. It prints the user's ID, the platform, whether sudo works (if SUDO is
// yes), and a private directory in which programs can run, with the sha256 of the file NAME there. The directory has
// that file or NEED kB of free space. The script needs only sh and coreutils.
const probeScript = `LC_ALL=C; export LC_ALL; u=$(id -u) || exit 1;
say() { echo "requorum:$1 $2"; };
echo; say uid "$u"; say os "$(uname -s)"; say arch "$(uname -m)";
if [ "$u" != 0 ] && [ SUDO = yes ]; then
  if e=$(sudo -n true 2>&1); then say sudo ok; else say sudo "$(echo "$e" | tail -n 1)"; fi;
fi;
for b in /var/tmp /tmp "$HOME"; do
  [ -d "$b" ] || continue;
  d=$b/requorum-$u; mkdir -m 700 "$d" 2>/dev/null;
  [ -d "$d" ] && [ ! -L "$d" ] && [ -O "$d" ] && chmod 700 "$d" || continue;
  f=$d/NAME; s=; if [ -f "$f" ]; then s=$(sha256sum <"$f" | cut -c1-64); fi;
  t=$d/try.$$; echo exit 0 >"$t" && chmod 700 "$t" && "$t"; r=$?; rm -f "$t";
  set -- $(df -Pk "$d" | tail -n 1); rmdir "$d" 2>/dev/null;
  [ $r = 0 ] || continue;
  if [ -z "$s" ] && [ "$4" -lt NEED ]; then continue; fi;
  say dir "$d"; say sum "$s";
  break;
done;
say end`

// installScript writes its input to the file NAME in the directory DIR if the input has the sha256 SUM.
const installScript = `umask 077; d=DIR; f=$d/NAME; mkdir -m 700 "$d" 2>/dev/null; [ -O "$d" ] || exit 1;
t=$f.part.$$; trap "rm -f $t" EXIT;
cat >"$t" && s=$(sha256sum <"$t" | cut -c1-64) || exit 1;
if [ "$s" != SUM ]; then echo "it arrived with sha256 $s" >&2; exit 1; fi;
chmod 700 "$t" && mv -f "$t" "$f"`

// sh returns a command that runs a script with /bin/sh, whatever the login shell is. The script must not have single
// quotes. The command is one line, because csh does not accept more in quotes.
func sh(script string) string {
	return "exec /bin/sh -c '" + strings.ReplaceAll(script, "\n", " ") + "'"
}

// plainPath matches paths that need no quotes in a command.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._+@-]+$`)

// A machine is what probeScript reports about a host.
type machine struct {
	uid, os, arch, sudo, dir, sum string
}

// platform returns GOOS/GOARCH of the machine.
func (m machine) platform() string {
	arch := map[string]string{"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64",
		"armv7l": "arm",
		"armv6l": "arm", "i686": "386", "i386": "386", "ppc64le": "ppc64le", "s390x": "s390x",
		"riscv64": "riscv64"}[m.arch]
	return strings.ToLower(m.os) + "/" + cmp.Or(arch, m.arch)
}

// A program is a requorum executable for one platform.
type program struct {
	path     string // for messages
	file     string // to read it from
	platform string
	once     sync.Once
	sum      string
	size     int64
	err      error
}

// identify returns the sha256 of the program and sets its size. It reads the program only once.
func (p *program) identify() (string, error) {
	p.once.Do(func() {
		f, err := os.Open(p.file)
		if err != nil {
			p.err = err
			return
		}
		defer f.Close()
		h := sha256.New()
		if p.size, p.err = io.Copy(h, f); p.err == nil {
			p.sum = hex.EncodeToString(h.Sum(nil))
		}
	})
	return p.sum, p.err
}

// programs returns this program and those for other platforms: first the files in o.Binaries, then the files named
// requorum-linux-ARCH in otherProgramDirs.
func (o Options) programs() ([]*program, error) {
	self, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("find this program: %w", err)
	}
	own := &program{path: self, file: self, platform: runtime.GOOS + "/" + runtime.GOARCH}
	if runtime.GOOS == "linux" {
		own.file = "/proc/self/exe" // this is the running program also after an upgrade replaced the file
	}
	all := []*program{own}
	for _, path := range o.Binaries {
		platform, err := platformOf(path)
		if err != nil {
			return nil, fmt.Errorf("the program %s for other hosts: %w", path, err)
		}
		all = append(all, &program{path: path, file: path, platform: platform})
	}
	var beside []string
	for _, dir := range otherProgramDirs(self) {
		found, err := filepath.Glob(filepath.Join(dir, "requorum-linux-*"))
		if err != nil {
			return nil, fmt.Errorf("look for programs for other hosts: %w", err)
		}
		beside = append(beside, found...)
	}
	for _, path := range beside {
		if platform, err := platformOf(path); err == nil &&
			filepath.Base(path) == "requorum-"+strings.ReplaceAll(platform, "/", "-") && isTrustedProgram(path, self) {
			all = append(all, &program{path: path, file: path, platform: platform})
		}
	}
	return all, nil
}

// otherProgramDirs returns the directories with the builds of the program self for other platforms. Only the program of
// the package uses the package's builds, because any other program may have another version.
func otherProgramDirs(self string) []string {
	if self == "/usr/bin/requorum" {
		return []string{"/usr/lib/requorum", "/usr/bin"}
	}
	return []string{filepath.Dir(self)}
}

// isTrustedProgram reports whether a program that is not in Options.Binaries may run on hosts: it has the same owner as
// this program, self, and no one else may write to it. In a directory such as /tmp it could be anyone's.
func isTrustedProgram(path, self string) bool {
	var other, own unix.Stat_t
	if unix.Lstat(path, &other) != nil || unix.Stat(self, &own) != nil {
		return false
	}
	return other.Uid == own.Uid && other.Mode&unix.S_IFMT == unix.S_IFREG && other.Mode&0o022 == 0
}

// platformOf returns linux/GOARCH of a program. Hosts run Linux, because a restore exchanges directories and finds
// processes in ways that only Linux has.
func platformOf(path string) (string, error) {
	f, err := elf.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	arch, ok := map[elf.Machine]string{elf.EM_X86_64: "amd64", elf.EM_AARCH64: "arm64", elf.EM_ARM: "arm",
		elf.EM_386: "386", elf.EM_PPC64: "ppc64le", elf.EM_S390: "s390x", elf.EM_RISCV: "riscv64"}[f.Machine]
	if !ok {
		return "", fmt.Errorf("it is for %s", f.Machine)
	}
	return "linux/" + arch, nil
}

// An installation is a program on a host.
type installation struct {
	dir, name string // of the program on the host
	from      string // path of the program on this machine
	sudo      bool   // run it as root
}

// command returns the command that runs an agent on the host.
func (d installation) command(args string) string {
	c := d.dir + "/" + d.name + " host-agent " + args
	if d.sudo {
		c = "sudo -n -- " + c
	}
	return c
}

// probeTimeout limits probeScript, because the start-up files of a login shell may hang.
const probeTimeout = time.Minute

// probe runs probeScript for a program of that name and size. It returns an error if the program could not run there.
func (h *Host) probe(ctx context.Context, client *gossh.Client, name string, size int64) (machine, error) {
	sudo := "yes"
	if h.hosts.opt.NoSudo {
		sudo = "no"
	}
	need := size>>10 + 1
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout,
		fmt.Errorf("the login shell of user %s has not done what "+
			"it was asked within %s: look at what its start-up files do", h.settings.user, probeTimeout))
	defer cancel()
	script := strings.NewReplacer("NAME", name, "SUDO", sudo, "NEED", strconv.FormatInt(need, 10)).Replace(probeScript)
	out, err := runCommand(ctx, client, sh(script), nil)
	if err != nil {
		return machine{}, fmt.Errorf("inspect host %s: %w", h.url, err)
	}
	found := map[string]string{}
	for line := range strings.Lines(string(out)) {
		if rest, ok := strings.CutPrefix(line, "requorum:"); ok {
			key, value, _ := strings.Cut(strings.TrimSpace(rest), " ")
			found[key] = value
		}
	}
	m := machine{uid: found["uid"], os: found["os"], arch: found["arch"], sudo: found["sudo"], dir: found["dir"],
		sum: found["sum"]}
	if !plainPath.MatchString(m.dir) { // commands contain it without quotes
		m.dir = ""
	}
	_, complete := found["end"]
	switch {
	case !complete:
		return m, fmt.Errorf("inspect host %s: its shell answered %q: a host needs /bin/sh, id, uname and sha256sum",
			h.url, hostrpc.Shorten(out))
	case sudo == "yes" && m.uid != "0" && m.sudo != "ok":
		return m, fmt.Errorf("host %s: user %s may not become root by sudo without a password and a terminal "+
			"(%s): log in as root, or allow it there with a line such as %q in /etc/sudoers.d%s, or, if etcd belongs "+
			"to that user, set ssh.sudo to false", h.url, h.settings.user, m.sudo,
			h.settings.user+" ALL=(root) NOPASSWD: ALL",
			sudoersTTYLine(m.sudo, h.settings.user))
	case m.dir == "":
		return m, fmt.Errorf("host %s: none of /var/tmp, /tmp and the home directory of user %s may hold a "+
			"program of %d MB: each is missing, full, mounted noexec, or has a requorum-%s of somebody else",
			h.url, h.settings.user, size/1e6+1, m.uid)
	}
	return m, nil
}

// sudoersTTYLine returns advice to add a second line to sudoers if sudo's error is that it needs a terminal.
func sudoersTTYLine(sudoError, user string) string {
	if !strings.Contains(sudoError, "tty") {
		return ""
	}
	return fmt.Sprintf(" and another one, %q", "Defaults:"+user+" !requiretty")
}

// programFor returns the program for the platform of a machine.
func (h *Host) programFor(m machine) (*program, error) {
	var others []string
	for i, p := range h.hosts.programs {
		if p.platform == m.platform() {
			return p, nil
		}
		if i > 0 {
			others = append(others, fmt.Sprintf("%s is for %s", p.path, p.platform))
		}
	}
	if strings.ToLower(m.os) != "linux" {
		return nil, fmt.Errorf("host %s runs %s: members are restored on Linux", h.url, m.os)
	}
	also := ""
	if len(others) > 0 {
		also = " (" + strings.Join(others, ", ") + ")"
	}
	_, arch, _ := strings.Cut(m.platform(), "/")
	return nil, fmt.Errorf("host %s is %s and this requorum is for %s%s: get or build requorum %s for %[2]s, "+
		"and name its file in ssh.binaries, or put it beside this program as requorum-linux-%[6]s. "+
		"In the source code of that version, run: CGO_ENABLED=0 GOOS=linux GOARCH=%[6]s "+
		"go build -ldflags=-X=main.version=%[5]s -o requorum-linux-%[6]s ./cmd/requorum",
		h.url, m.platform(), h.hosts.programs[0].platform, also, h.hosts.opt.Version, arch)
}

// selectProgram probes a machine and returns the program for it and the place to install it. installed reports whether
// the complete program is there already.
func (h *Host) selectProgram(
	ctx context.Context, client *gossh.Client,
) (p *program, d installation, installed bool, err error) {
	// The probe needs a program's name, which contains its checksum, but only the probe finds the platform. So this
	// program comes first, and there is a second probe if the machine needs another one.
	for p = h.hosts.programs[0]; ; {
		sum, err := p.identify()
		if err != nil {
			return nil, d, false, fmt.Errorf("read the program %s: %w", p.path, err)
		}
		d.name = "requorum-" + sum[:16]
		m, err := h.probe(ctx, client, d.name, p.size)
		if err != nil {
			return nil, d, false, err
		}
		better, err := h.programFor(m)
		if err != nil {
			return nil, d, false, err
		}
		if better != p {
			p = better
			continue
		}
		d.from, d.dir, d.sudo = p.path, m.dir, m.uid != "0" && !h.hosts.opt.NoSudo
		return p, d, m.sum == sum, nil
	}
}

// ensureInstalled installs the right program on the machine if it is not there yet.
func (h *Host) ensureInstalled(ctx context.Context, client *gossh.Client) (installation, error) {
	p, d, installed, err := h.selectProgram(ctx, client)
	if err == nil && !installed {
		err = h.install(ctx, client, p, d)
	}
	return d, err
}

// install copies a program to the machine.
func (h *Host) install(ctx context.Context, client *gossh.Client, p *program, d installation) error {
	f, err := os.Open(p.file)
	if err != nil {
		return fmt.Errorf("read the program %s: %w", p.path, err)
	}
	defer f.Close()
	h.hosts.opt.Log.Debug("bring the program", "host", h.url, "program", p.path, "to", d.dir)
	script := strings.NewReplacer("DIR", d.dir, "NAME", d.name, "SUM", p.sum).Replace(installScript)
	if _, err := runCommand(ctx, client, sh(script), f); err != nil {
		return &installError{fmt.Errorf("bring this program to %s on host %s: %w", d.dir, h.url, err)}
	}
	return nil
}

// An installError may have a temporary reason: another coordinator's agent removed its program and the directory at the
// same time.
type installError struct{ error }

func (e *installError) Unwrap() error { return e.error }

// runCommand runs a command on a machine and returns its output. If the command fails, the error has its error output.
func runCommand(ctx context.Context, client *gossh.Client, command string, in io.Reader) ([]byte, error) {
	session, err := client.NewSession()
	if err != nil {
		return nil, &LostError{Host: client.RemoteAddr().String(), Err: err}
	}
	defer session.Close()
	stop := context.AfterFunc(ctx, func() { _ = session.Close() })
	defer stop()
	var out, stderr bytes.Buffer
	session.Stdin, session.Stdout, session.Stderr = in, &out, &stderr
	err = session.Run(command)
	if cause := context.Cause(ctx); cause != nil {
		return nil, cause
	}
	var exit *gossh.ExitError
	switch {
	case errors.As(err, &exit):
		return nil, fmt.Errorf("it ended with code %d: %s", exit.ExitStatus(), hostrpc.Shorten(stderr.Bytes()))
	case err != nil:
		return nil, &LostError{Host: client.RemoteAddr().String(), Err: err}
	}
	return out.Bytes(), nil
}
