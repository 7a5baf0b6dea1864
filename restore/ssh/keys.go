package ssh

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	gossh "golang.org/x/crypto/ssh"
	sshagent "golang.org/x/crypto/ssh/agent"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/restore/machine"
)

var errNoKey = errors.New("there is no key to log in with")

// A keyring collects the keys to log in with.
type keyring struct {
	settings
	notes []string // keys that could not be used, for the error of a failed login
	tried int      // number of keys
	conn  net.Conn // to the agent
}

func (k *keyring) note(format string, args ...any) {
	k.notes = append(k.notes, fmt.Sprintf(format, args...))
}

func (k *keyring) close() {
	if k.conn != nil {
		_ = k.conn.Close() // it was only read
	}
}

// signers returns the keys in the order in which they are tried: the named files, an agent's keys, the default files.
// An agent's key counts as a named file if that has its public half. The order matters, because servers give up after a
// few keys.
func (k *keyring) signers(ctx context.Context) ([]gossh.Signer, error) {
	files := k.identityFiles
	if len(files) == 0 && k.identitiesOnly {
		files = k.defaultFiles()
	}
	named, public := k.readFiles(files)
	public = append(public, publicKeys(named)...)
	var all, others []gossh.Signer
	all = append(all, named...)
	for _, s := range k.agentKeys(ctx) {
		switch {
		case slices.ContainsFunc(public,
			func(p []byte) bool { return bytes.Equal(p, plainKey(s.PublicKey()).Marshal()) }):
			all = append(all, s)
		case !k.identitiesOnly:
			others = append(others, s)
		}
	}
	all = append(all, others...)
	if len(files) == 0 {
		defaults, _ := k.readFiles(k.defaultFiles())
		all = append(all, defaults...)
	}
	seen := map[string]bool{}
	var signers []gossh.Signer
	for _, s := range append(k.certified(all), all...) {
		if id := string(s.PublicKey().Marshal()); !seen[id] {
			seen[id] = true
			signers = append(signers, s)
		}
	}
	if len(signers) == 0 {
		return nil, keyError{fmt.Errorf("%w: %s", errNoKey, strings.Join(k.notes, "; "))}
	}
	k.tried = len(signers)
	return signers, nil
}

// defaultFiles returns the private keys that are used if no files are named. Those of hardware keys are only there to
// be reported.
func (k *keyring) defaultFiles() []string {
	home := k.local.home
	files := []string{home("id_ed25519"), home("id_ecdsa"), home("id_rsa")}
	for _, file := range []string{home("id_ed25519_sk"), home("id_ecdsa_sk")} {
		if _, err := os.Stat(file); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// certified returns the keys that have a certificate in one of the named files, each with its certificate.
func (k *keyring) certified(keys []gossh.Signer) (signers []gossh.Signer) {
	for _, path := range k.certificateFiles {
		cert, err := readCertificate(path)
		if err != nil {
			k.note("%v", err)
			continue
		}
		at := slices.IndexFunc(keys, func(s gossh.Signer) bool {
			return bytes.Equal(s.PublicKey().Marshal(), cert.Key.Marshal())
		})
		if at < 0 {
			k.note("the key of certificate %s is neither in a file nor in an agent", path)
			continue
		}
		if s, err := gossh.NewCertSigner(cert, keys[at]); err == nil {
			signers = append(signers, s)
		}
	}
	return signers
}

// plainKey returns the key in a certificate, and any other key unchanged.
func plainKey(key gossh.PublicKey) gossh.PublicKey {
	if cert, ok := key.(*gossh.Certificate); ok {
		return cert.Key
	}
	return key
}

func publicKeys(signers []gossh.Signer) (all [][]byte) {
	for _, s := range signers {
		all = append(all, s.PublicKey().Marshal())
	}
	return all
}

// readFiles reads private keys. public contains the public halves of files, whose private halves an agent may have.
func (k *keyring) readFiles(paths []string) (signers []gossh.Signer, public [][]byte) {
	for _, path := range paths {
		if b, err := disk.ReadFile(path + ".pub"); err == nil {
			if key, _, _, _, err := gossh.ParseAuthorizedKey(b); err == nil {
				public = append(public, key.Marshal())
			}
		}
		b, err := disk.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			k.note("there is no %s", path)
			continue
		}
		if err != nil {
			k.note("%v", err)
			continue
		}
		if key, _, _, _, err := gossh.ParseAuthorizedKey(b); err == nil {
			k.note("%s is a public key, whose private half an agent must have", path)
			public = append(public, plainKey(key).Marshal())
			continue
		}
		s, err := gossh.ParsePrivateKey(b)
		locked := &gossh.PassphraseMissingError{}
		switch {
		case errors.As(err, &locked), setting.IsEncryptedKey(b):
			k.note("%s has a passphrase: load it into an SSH agent with ssh-add", path)
			if locked.PublicKey != nil {
				public = append(public, locked.PublicKey.Marshal())
			}
			continue
		case err != nil && strings.Contains(err.Error(), "unhandled key type"):
			k.note("%s needs a hardware key, which requorum only uses through an SSH agent: load it there with "+
				"ssh-add", path)
			continue
		case err != nil:
			k.note("%s: %v", path, err)
			continue
		}
		if c := withCertificate(path, s); c != nil {
			signers = append(signers, c)
		}
		signers = append(signers, s)
	}
	return signers, public
}

// withCertificate returns the key of a file with the certificate PATH-cert.pub, or nil if there is no valid one.
func withCertificate(path string, s gossh.Signer) gossh.Signer {
	cert, err := readCertificate(path + "-cert.pub")
	if err != nil {
		return nil
	}
	signer, err := gossh.NewCertSigner(cert, s)
	if err != nil {
		return nil
	}
	return signer
}

func readCertificate(path string) (*gossh.Certificate, error) {
	b, err := disk.ReadFile(path)
	if err != nil {
		return nil, err
	}
	key, _, _, _, err := gossh.ParseAuthorizedKey(b)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	cert, ok := key.(*gossh.Certificate)
	if !ok {
		return nil, fmt.Errorf("%s is a %s, not a certificate", path, key.Type())
	}
	return cert, nil
}

// agentKeys returns the keys of the SSH agent.
func (k *keyring) agentKeys(ctx context.Context) []gossh.Signer {
	if k.agent == "" && process.SudoUser() != "" {
		k.note("%s", adviseAgentWithSudo(machine.ReadSudoCall()))
		return nil
	}
	if k.agent == "" {
		k.note("no SSH agent runs (SSH_AUTH_SOCK is not set)")
		return nil
	}
	conn, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "unix", k.agent)
	if err != nil {
		k.note("the SSH agent does not answer: %v", err)
		return nil
	}
	k.conn = conn
	signers, err := sshagent.NewClient(conn).Signers()
	if err != nil {
		k.note("the SSH agent at %s: %v", k.agent, err)
	} else if len(signers) == 0 {
		k.note("the SSH agent at %s holds no key", k.agent)
	}
	return signers
}

// adviseAgentWithSudo returns how the SSH agent of a person reaches this process, given how sudo was called.
func adviseAgentWithSudo(argv, env []string) string {
	const keep, forward = "sudo --preserve-env=SSH_AUTH_SOCK", "your session has no SSH agent: log in here with ssh -A"
	hasAgent := slices.ContainsFunc(env, func(v string) bool { return strings.HasPrefix(v, "SSH_AUTH_SOCK=") })
	isKept := slices.ContainsFunc(argv, func(arg string) bool {
		return arg == "-E" || arg == "--preserve-env" || strings.Contains(arg, "SSH_AUTH_SOCK")
	})

	switch {
	case isKept:
		return forward
	case hasAgent, len(env) == 0:
		return "sudo drops an SSH agent: " + keep + " keeps it"
	}
	return forward + ", and keep the agent with " + keep
}
