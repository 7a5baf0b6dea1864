package ssh

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	gossh "golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/knownhosts"

	"github.com/requorum/requorum/restore/hostapi"
)

// TestMain also makes the test program the agent on hosts, and the program of ProxyCommand.
func TestMain(m *testing.M) {
	if len(os.Args) == 3 && os.Args[1] == "host-agent" {
		var err error
		if os.Args[2] == "keep" {
			err = Keep(context.Background(), os.Stdin, os.Stdout, "test")
		} else {
			err = Serve(context.Background(), os.Stdin, os.Stdout, fakeHost{}, "test")
		}
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
		}
		os.Exit(ExitCode(err))
	}
	if len(os.Args) > 2 && os.Args[1] == "relay" {
		if err := relay(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// fakeHost is the host on which the agent executes requests. The data dir of a member is the file of its database.
type fakeHost struct{}

func (fakeHost) Inspect(_ context.Context, req hostapi.InspectRequest) (hostapi.State, error) {
	s := hostapi.State{Member: req.Member.Name, Host: "other", Place: hostapi.PlaceOld}
	if req.Run != "" {
		s.Lock = &hostapi.Lock{Run: req.Run, Token: "gone"}
	}
	return s, nil
}

func (fakeHost) Apply(ctx context.Context, req hostapi.ApplyRequest) error {
	switch {
	case req.Action == hostapi.ActLock && req.Gone != "gone":
		return fmt.Errorf("wrapped: %w", &hostapi.HostError{Code: hostapi.HostLocked, Member: req.Member.Name,
			What: "held",
			Lock: &hostapi.Lock{Run: "r1", Token: "gone"}})
	case req.Action == hostapi.ActStop:
		if err := os.WriteFile(req.Member.DataDir, []byte("began"), 0o600); err != nil {
			return err
		}
		<-ctx.Done()
		return errors.Join(context.Cause(ctx), os.WriteFile(req.Member.DataDir, []byte("ended"), 0o600))
	case req.Action == hostapi.ActStart:
		return errors.New("plainly wrong")
	}
	return nil
}

func (fakeHost) Stage(_ context.Context, req hostapi.StageRequest, db io.Reader) error {
	if req.Token == "unwanted" {
		return nil
	}
	if req.Token == "full" {
		if _, err := io.CopyN(io.Discard, db, 1<<20); err != nil {
			return err
		}
		return errors.New("no space left on device")
	}
	f, err := os.OpenFile(req.Member.DataDir, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	defer f.Close()
	sum := hostapi.NewChecksum()
	n, err := io.Copy(sum, f)
	if err != nil {
		return err
	}
	from, err := db.(hostapi.Transfer).Resume(n, hex.EncodeToString(sum.Sum(nil)))
	if err != nil {
		return err
	}
	if err := f.Truncate(from); err != nil {
		return err
	}
	if _, err := f.Seek(from, io.SeekStart); err != nil {
		return err
	}
	_, err = io.Copy(f, db)
	return err
}

func (fakeHost) Fetch(_ context.Context, req hostapi.FetchRequest, w io.Writer) error {
	if req.Staged {
		_, err := io.WriteString(w, "staged by "+req.Before)
		return err
	}
	f, err := os.Open(req.Member.DataDir)
	if err != nil {
		return err
	}
	defer f.Close()
	_, err = io.Copy(w, f)
	return err
}

var _ fs.FileInfo // the errors of fakeHost are fs.ErrNotExist where a file is missing

// A server is an SSH server in this process, with its own home directory. Its commands run on this machine.
type server struct {
	t    *testing.T
	addr string
	dir  string // instead of /var/tmp and /tmp
	key  gossh.Signer
	path string // PATH of its commands
	name string // a name of 127.0.0.1 that only this server resolves

	mu         sync.Mutex
	commands   []string
	conns      []net.Conn
	unanswered int // connections to silent.invalid
}

// newSigner returns a new key and its private key file.
func newSigner(t testing.TB) (gossh.Signer, []byte) {
	t.Helper()
	_, secret, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	signer, err := gossh.NewSignerFromKey(secret)
	if err != nil {
		t.Fatal(err)
	}
	block, err := gossh.MarshalPrivateKey(secret, "")
	if err != nil {
		t.Fatal(err)
	}
	return signer, pem.EncodeToMemory(block)
}

// startServer starts a server on loopback that accepts the key client. Without hostKeys, it makes one.
func startServer(t *testing.T, client gossh.PublicKey, hostKeys ...gossh.Signer) *server {
	t.Helper()
	s := &server{t: t, dir: t.TempDir(), path: os.Getenv("PATH")}
	s.key, _ = newSigner(t)
	config := &gossh.ServerConfig{}
	config.PublicKeyCallback = func(_ gossh.ConnMetadata, key gossh.PublicKey) (*gossh.Permissions, error) {
		if string(key.Marshal()) != string(client.Marshal()) {
			return nil, errors.New("not let in")
		}
		return nil, nil
	}
	for _, key := range append([]gossh.Signer{s.key}, hostKeys...) { // a later one of a type replaces an earlier one
		config.AddHostKey(key)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.addr = l.Addr().String()
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			s.mu.Lock()
			s.conns = append(s.conns, conn)
			s.mu.Unlock()
			wg.Go(func() { s.serve(conn, config, &wg) })
		}
	})
	t.Cleanup(func() {
		l.Close()
		s.mu.Lock()
		for _, c := range s.conns {
			c.Close()
		}
		s.mu.Unlock()
		wg.Wait()
	})
	return s
}

func (s *server) serve(conn net.Conn, config *gossh.ServerConfig, wg *sync.WaitGroup) {
	defer conn.Close()
	_, channels, requests, err := gossh.NewServerConn(conn, config)
	if err != nil {
		return
	}
	wg.Go(func() {
		for r := range requests {
			if r.WantReply {
				_ = r.Reply(false, nil)
			}
		}
	})
	for c := range channels {
		switch c.ChannelType() {
		case "session":
			channel, requests, err := c.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { s.session(channel, requests) })
		case "direct-tcpip":
			var to struct {
				Host  string
				Port  uint32
				From  string
				FPort uint32
			}
			if err := gossh.Unmarshal(c.ExtraData(), &to); err != nil {
				return
			}
			if to.Host == "silent.invalid" {
				s.mu.Lock()
				s.unanswered++
				s.mu.Unlock()
				continue // no answer
			}
			if to.Host == s.name {
				to.Host = "127.0.0.1"
			}
			out, err := net.Dial("tcp", net.JoinHostPort(to.Host, fmt.Sprint(to.Port)))
			if err != nil {
				_ = c.Reject(gossh.ConnectionFailed, err.Error())
				continue
			}
			channel, requests, err := c.Accept()
			if err != nil {
				return
			}
			go gossh.DiscardRequests(requests)
			wg.Go(func() { _, _ = io.Copy(out, channel); out.Close() })
			wg.Go(func() { _, _ = io.Copy(channel, out); channel.Close() })
		default:
			_ = c.Reject(gossh.UnknownChannelType, "no")
		}
	}
}

func (s *server) session(channel gossh.Channel, requests <-chan *gossh.Request) {
	defer channel.Close()
	for r := range requests {
		if r.Type != "exec" {
			_ = r.Reply(false, nil)
			continue
		}
		var command struct{ Text string }
		if err := gossh.Unmarshal(r.Payload, &command); err != nil {
			return
		}
		s.mu.Lock()
		s.commands = append(s.commands, command.Text)
		s.mu.Unlock()
		_ = r.Reply(true, nil)
		script := "echo a login shell that prints; " + strings.ReplaceAll(command.Text, "/var/tmp /tmp", s.dir)
		cmd := exec.Command("/bin/sh", "-c", script)
		cmd.Env = []string{"PATH=" + s.path, "HOME=" + s.dir, "GORACE=" + os.Getenv("GORACE")}
		cmd.Stdout, cmd.Stderr = channel, channel.Stderr()
		stdin, err := cmd.StdinPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return
		}
		go func() {
			_, _ = io.Copy(stdin, channel) // until the client closes it, or the connection ends
			stdin.Close()
		}()
		code := struct{ Status uint32 }{}
		if err := cmd.Wait(); err != nil {
			code.Status = uint32(max(cmd.ProcessState.ExitCode(), 1))
		}
		_, _ = channel.SendRequest("exit-status", false, gossh.Marshal(&code))
		return
	}
}

// installs returns how often a program was copied to the server.
func (s *server) installs() (n int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.commands {
		if strings.Contains(c, ".part.$$") {
			n++
		}
	}
	return n
}

// leftovers returns the directory for programs, if it exists, and the files in it.
func (s *server) leftovers() []string {
	found, _ := filepath.Glob(filepath.Join(s.dir, "requorum-*", "*"))
	dirs, _ := filepath.Glob(filepath.Join(s.dir, "requorum-*"))
	return append(found, dirs...)
}

// A client is a home directory with a key and known_hosts.
type client struct {
	t        *testing.T
	home     string
	key      gossh.Signer
	progress *progressLog
}

// A progressLog is a [Progress] that keeps what was reported.
type progressLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (k *progressLog) Start(stage string, n int64) { k.Say("start %s %d", stage, n) }
func (k *progressLog) Advance(string, int64)       {}
func (k *progressLog) Done(stage, detail string)   { k.Say("done %s %s", stage, detail) }
func (k *progressLog) Say(f string, a ...any) {
	k.mu.Lock()
	defer k.mu.Unlock()
	fmt.Fprintf(&k.text, f+"\n", a...)
}
func (k *progressLog) String() string { k.mu.Lock(); defer k.mu.Unlock(); return k.text.String() }

// file writes a file in ~/.ssh and returns its path.
func (c *client) file(name, text string) string {
	c.t.Helper()
	path := filepath.Join(c.home, ".ssh", name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	return path
}

func newClient(t *testing.T) *client {
	t.Helper()
	c := &client{t: t, home: t.TempDir(), progress: &progressLog{}}
	if err := os.Mkdir(filepath.Join(c.home, ".ssh"), 0o700); err != nil {
		t.Fatal(err)
	}
	t.Setenv("HOME", c.home)
	t.Setenv("SSH_AUTH_SOCK", "")
	var secret []byte
	c.key, secret = newSigner(t)
	c.file("id_ed25519", string(secret))
	return c
}

// writeKnownHosts makes the servers known, and no others.
func (c *client) writeKnownHosts(servers ...*server) {
	c.t.Helper()
	var text string
	for _, s := range servers {
		text += knownhosts.Line([]string{s.addr}, s.key.PublicKey()) + "\n"
	}
	c.file("known_hosts", text)
}

// newHost returns the host at an address. change may change the options.
func (c *client) newHost(addr string, change func(*Options)) (*Hosts, *Host) {
	c.t.Helper()
	o := Options{Version: "test", SpoolDir: filepath.Join(c.home, "spool"), Progress: c.progress, NoSudo: true,
		Dead: func(l hostapi.Lock) bool { return l.Token == "gone" }}
	if change != nil {
		change(&o)
	}
	hosts, err := New(o)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(func() {
		if err := hosts.Close(); err != nil {
			c.t.Error(err)
		}
	})
	h, err := hosts.Host("ssh://tester@" + addr)
	if err != nil {
		c.t.Fatal(err)
	}
	return hosts, h
}

// waitFor polls until f returns true.
func waitFor(t *testing.T, what string, f func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !f(); {
		if time.Now().After(deadline) {
			t.Fatalf("waited a minute for %s", what)
		}
		time.Sleep(20 * time.Millisecond)
	}
}
