package ssh

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	gossh "golang.org/x/crypto/ssh"
)

// sumFunction defines the shell function sum, which prints the sha256 of a file. openssl is several times as fast as
// the sha256sum of many distributions.
const sumFunction = `sum() { { openssl dgst -sha256 -r <"$1" 2>/dev/null || sha256sum <"$1"; } | cut -c1-64; };
`

// probeScript is the first command on a host. It needs only sh and coreutils, and prints:
//
//   - the user's ID, the platform, whether there is gzip, and whether sudo works (if SUDO is yes);
//   - an installed program with SIZE bytes and the sha256 SUM, if only root can replace it;
//   - the private directories that exist, and the file NAME in one of them, if it is needed and has the sha256 SUM;
//   - if there is no program, a private directory in which programs can run, with NEED kB of free space.
const probeScript = sumFunction + `LC_ALL=C; export LC_ALL; u=$(id -u) || exit 1;
say() { echo "requorum:$1 $2"; };
echo; say uid "$u"; say os "$(uname -s)"; say arch "$(uname -m)"; say gzip "$(command -v gzip)";
if [ "$u" != 0 ] && [ SUDO = yes ]; then
  if e=$(sudo -n true 2>&1); then say sudo ok; else say sudo "$(echo "$e" | tail -n 1)"; fi;
fi;
matches() { [ -x "$1" ] && [ "$(wc -c <"$1")" -eq SIZE ] && [ "$(sum "$1")" = SUM ]; };
protected() { for m in $(stat -c %u:%A "$@" || echo no); do case $m in 0:?????-??-?) ;; *) return 1;; esac; done; };
p=;
for b in /usr/bin /usr/local/bin; do
  f=$b/requorum;
  if [ -f "$f" ] && protected "$f" "$b" "${b%/*}" && matches "$f"; then p=$f; break; fi;
done;
private() { [ -d "$1" ] && [ ! -L "$1" ] && [ -O "$1" ] && chmod 700 "$1"; };
all=;
for b in /var/tmp /tmp "$HOME"; do
  d=$b/requorum-$u;
  private "$d" || continue;
  all=$all:$d;
  if [ -z "$p" ] && matches "$d/NAME"; then p=$d/NAME; touch -c "$p"; say dir "$d"; fi;
done;
say dirs "$all";
for b in /var/tmp /tmp "$HOME"; do
  [ -z "$p" ] && [ -d "$b" ] || continue;
  d=$b/requorum-$u; mkdir -m 700 "$d" 2>/dev/null;
  private "$d" || continue;
  t=$d/try.$$; echo exit 0 >"$t" && chmod 700 "$t" && "$t"; r=$?; rm -f "$t";
  set -- $(df -Pk "$d" | tail -n 1); rmdir "$d" 2>/dev/null;
  [ $r = 0 ] || continue;
  if [ "$4" -lt NEED ]; then continue; fi;
  say dir "$d";
  break;
done;
say program "$p";
say end`

// plainPath matches paths that need no quotes in a command.
var plainPath = regexp.MustCompile(`^/[A-Za-z0-9/._+@-]+$`)

// A sshHost is what probeScript reports about a host.
type sshHost struct {
	uid, os, arch, sudo string
	hasGzip             bool
	dir                 string   // for the copy of the program; empty if the program is installed
	dirs                []string // with earlier copies
	program             string   // the path of the program, or "" if the host does not have it
}

// platform returns GOOS/GOARCH of the machine.
func (h sshHost) platform() string {
	arch := map[string]string{"x86_64": "amd64", "amd64": "amd64", "aarch64": "arm64", "arm64": "arm64",
		"armv7l": "arm",
		"armv6l": "arm", "i686": "386", "i386": "386", "ppc64le": "ppc64le", "s390x": "s390x",
		"riscv64": "riscv64"}[h.arch]
	return strings.ToLower(h.os) + "/" + cmp.Or(arch, h.arch)
}

// probeTimeout limits probeScript, because the start-up files of a login shell may hang.
const probeTimeout = time.Minute

// probe runs probeScript for an identified program. It returns an error if the program could not run there.
func (h *Host) probe(ctx context.Context, client *gossh.Client, p *program) (sshHost, error) {
	sudo := "yes"
	if h.hosts.opt.NoSudo {
		sudo = "no"
	}
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout,
		fmt.Errorf("the login shell of user %s has not done what "+
			"it was asked within %s: look at what its start-up files do", client.User(), probeTimeout))
	defer cancel()
	script := strings.NewReplacer("NAME", p.copyName(), "SUDO", sudo, "SUM", p.sum,
		"SIZE", strconv.FormatInt(p.size, 10), "NEED", strconv.FormatInt(p.size>>10+1, 10)).Replace(probeScript)
	out, err := runFirstCommand(ctx, client, sh(script))
	if err != nil {
		return sshHost{}, namedErrorf("inspect host %s: %w", h.url, err)
	}
	found := map[string]string{}
	for line := range strings.Lines(out) {
		if rest, ok := strings.CutPrefix(line, "requorum:"); ok {
			key, value, _ := strings.Cut(strings.TrimSpace(rest), " ")
			found[key] = value
		}
	}
	m := sshHost{uid: found["uid"], os: found["os"], arch: found["arch"], sudo: found["sudo"],
		hasGzip: found["gzip"] != "",
		dir:     plainPath.FindString(found["dir"]), program: plainPath.FindString(found["program"])}
	for dir := range strings.SplitSeq(found["dirs"], ":") {
		if plainPath.MatchString(dir) {
			m.dirs = append(m.dirs, dir)
		}
	}
	_, complete := found["end"]
	switch {
	case !complete:
		return m, namedErrorf("inspect host %s: its shell answered %q: a host needs /bin/sh, id, uname and sha256sum",
			h.url, shortenOutput([]byte(out)))
	case sudo == "yes" && m.uid != "0" && m.sudo != "ok":
		return m, namedErrorf("host %s: user %s may not become root by sudo without a password and a terminal "+
			"(%s): log in as root, or allow it there with a line such as %q in /etc/sudoers.d%s, or, if etcd belongs "+
			"to that user, set ssh.sudo to false", h.url, client.User(), m.sudo,
			client.User()+" ALL=(root) NOPASSWD: ALL",
			sudoersTTYLine(m.sudo, client.User()))
	case m.dir == "" && m.program == "":
		return m, namedErrorf("host %s: none of /var/tmp, /tmp and the home directory of user %s may hold a "+
			"program of %d MB: each is missing, full, mounted noexec, or has a requorum-%s of somebody else; "+
			"install the package of requorum %s there, so that no copy is needed",
			h.url, client.User(), p.size/1e6+1, m.uid, h.hosts.opt.Version)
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
