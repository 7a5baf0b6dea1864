package ssh

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	gossh "golang.org/x/crypto/ssh"

	"github.com/requorum/requorum/internal/progress"
	"github.com/requorum/requorum/storage/catalog"
)

// installScript passes its input through the command UNPACK, and writes the result to the file NAME in the directory
// DIR if it has the sha256 SUM.
const installScript = sumFunction + `umask 077; d=DIR; f=$d/NAME; mkdir -m 700 "$d" 2>/dev/null;
[ -O "$d" ] && [ ! -L "$d" ] || exit 1;
t=$f.part.$$; trap "rm -f $t" EXIT;
UNPACK >"$t" && s=$(sum "$t") || exit 1;
if [ "$s" != SUM ]; then echo "it arrived with sha256 $s" >&2; exit 1; fi;
chmod 700 "$t" && mv -f "$t" "$f"`

// stallTimeout is how long a host that still answers may accept no part of the program. It includes the time for the
// last 2 MB, which SSH has buffered.
const stallTimeout = 3 * time.Minute

// An installation is a program on a host.
type installation struct {
	path string   // of the program on the host
	dir  string   // of a copy; empty for an installed program
	dirs []string // with earlier copies
	from string   // path of the program on this machine
	sudo bool     // run it as root
}

// isCopy reports whether a coordinator has put the program there.
func (in installation) isCopy() bool { return in.dir != "" }

// command returns the command that runs an agent on the host.
func (in installation) command(args string) string {
	c := in.path + " host-agent " + args
	if in.sudo { // sudo does not have a shell's exit code for a missing program
		c = sh("[ -x " + in.path + " ] || exit 127; exec sudo -n -- " + c)
	}
	return c
}

// selectProgram probes a machine and returns the program for it.
func (h *Host) selectProgram(ctx context.Context, client *gossh.Client) (*program, sshHost, error) {
	// The probe needs a program's checksum, but only the probe finds the platform. So this program comes first, and
	// there is a second probe if the machine needs another one.
	for p := h.hosts.programs[0]; ; {
		if _, err := p.identify(); err != nil {
			return nil, sshHost{}, fmt.Errorf("read the program %s: %w", p.path, err)
		}
		m, err := h.probe(ctx, client, p)
		if err != nil {
			return nil, m, err
		}
		better, err := h.programFor(m)
		if err != nil || better == p {
			return p, m, err
		}
		p = better
	}
}

// ensureInstalled copies the right program to the machine if it is not there yet.
func (h *Host) ensureInstalled(ctx context.Context, client *gossh.Client) (installation, error) {
	p, m, err := h.selectProgram(ctx, client)
	if err != nil {
		return installation{}, err
	}
	d := installation{path: m.program, dir: m.dir, dirs: m.dirs, from: p.path,
		sudo: m.uid != "0" && !h.hosts.opt.NoSudo}
	if d.path != "" {
		return d, nil
	}
	d.path = m.dir + "/" + p.copyName()
	return d, h.install(ctx, client, p, m)
}

// install copies a program to the machine. The time limits of all requests that wait for it are paused.
func (h *Host) install(ctx context.Context, client *gossh.Client, p *program, m sshHost) error {
	resume := h.agents.Waiting.Pause()
	defer resume()
	u, err := openUpload(p, m)
	if err != nil {
		return fmt.Errorf("read the program %s: %w", p.path, err)
	}
	defer u.Close()

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(stallTimeout, func() {
		cancel(&LostError{Host: h.url, Err: fmt.Errorf("it has accepted no data for %s", stallTimeout)})
	})
	defer stalled.Stop()
	bars, stage := h.hosts.opt.Progress, "requorum to "+h.settings.name
	bars.Say("copying requorum to %s (%s)", h.settings.name, catalog.Size(u.size))
	bars.Start(stage, u.size)
	defer bars.Done(stage, "")
	in := progress.Watch(u, func(n int) {
		stalled.Reset(stallTimeout)
		bars.Advance(stage, int64(n))
	})

	values := strings.NewReplacer("DIR", m.dir, "NAME", p.copyName(), "SUM", p.sum, "UNPACK", u.unpack)
	switch _, err := runCommand(ctx, client, sh(values.Replace(installScript)), in); {
	case IsLost(err):
		return &LostError{Host: h.url, Err: fmt.Errorf("%w: %w", errCopyBroke, stripLost(err))}
	case err != nil:
		return &installError{namedErrorf("bring this program to %s on host %s: %w", m.dir, h.url, err)}
	}
	return nil
}

// An upload is a program as it is sent.
type upload struct {
	io.ReadCloser
	size   int64
	unpack string // the command that turns it into the program
}

// openUpload returns the smallest form of a program that the machine can unpack.
func openUpload(p *program, m sshHost) (upload, error) {
	if !m.hasGzip {
		f, err := os.Open(p.file)
		return upload{f, p.size, "cat"}, err
	}
	packed, err := p.pack()
	return upload{io.NopCloser(bytes.NewReader(packed)), int64(len(packed)), "gzip -dc"}, err
}

// An installError may have a temporary reason: another coordinator's agent removed its program and the directory at the
// same time.
type installError struct{ error }

func (e *installError) Unwrap() error { return e.error }
