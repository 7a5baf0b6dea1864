package etcdtest

import (
	"context"
	_ "embed" // the source of kubemanifests
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/need"
)

// etcd versions for tests: the newest of each supported minor version in the Go module proxy. For 3.4, which is not
// available there, it is the version in Debian 12.
const (
	V34    = "3.4.23"
	V35    = "3.5.37"
	V36    = "3.6.18"
	V37    = "3.7.5"
	Latest = V37
)

// Versions returns the server versions, oldest first.
func Versions() []string { return []string{V34, V35, V36, V37} }

// VersityGW is the version of the S3 server for tests of stores.
const VersityGW = "1.12.0"

// KubeAPI is the version of the Kubernetes API with which kubemanifests checks manifests.
const KubeAPI = "0.34.4"

//go:embed testdata/kubemanifests/main.go
var kubeManifests []byte

// Tool is a program in a certain version that tests run.
type Tool struct {
	Name    string // etcd, etcdctl, etcdutl, versitygw or kubemanifests
	Version string // without a leading v
}

// source returns the module or package to get, and the package to build.
func (t Tool) source() (get, pkg string, err error) {
	switch t.Name {
	case "etcd":
		pkg = "go.etcd.io/etcd/server/v3"
	case "etcdctl", "etcdutl":
		pkg = "go.etcd.io/etcd/" + t.Name + "/v3"
	case "versitygw":
		pkg = "github.com/versity/versitygw/cmd/versitygw"
	case "kubemanifests":
		return "k8s.io/api", ".", nil
	default:
		return "", "", fmt.Errorf("unknown tool %s", t)
	}
	return pkg, pkg, nil
}

// basicTools returns the programs of `make test`.
func basicTools() []Tool {
	return []Tool{{"etcd", Latest}, {"etcdctl", Latest}, {"etcdutl", Latest}, {"versitygw", VersityGW}}
}

// Tools returns the programs that the tests of this run need.
func Tools() []Tool {
	if !need.Reaches(need.CI) {
		return basicTools()
	}
	further := []Tool{{"etcd", V34}, {"etcd", V35}, {"etcd", V36}, {"kubemanifests", KubeAPI}}
	return append(basicTools(), further...)
}

func (t Tool) String() string { return t.Name + " " + t.Version }

// Binary returns the path of a program. If it is not in the cache, Binary builds it, which takes one or two minutes. To
// build all programs before the tests, use `go run ./internal/etcdtest/prepare`.
func Binary(t testing.TB, name, version string) string {
	t.Helper()
	tool := Tool{name, version}
	if !slices.Contains(basicTools(), tool) {
		need.Extra(t, tool.String())
	}
	path, err := tool.Install(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// CacheDir returns the directory for test programs. Each has a subdirectory NAME-VERSION. CacheDir is
// $XDG_CACHE_HOME/requorum-test, by default ~/.cache/requorum-test.
func CacheDir() (string, error) {
	base, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("find the cache directory for test programs: %w", err)
	}
	dir := filepath.Join(base, "requorum-test")
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", fmt.Errorf("create the cache directory for test programs: %w", err)
	}
	return dir, nil
}

// Install installs the tool in the cache, unless it exists there, and returns its path. If several processes install
// the same tool, the others wait for the first one. The cache never contains an incomplete tool.
func (t Tool) Install(ctx context.Context) (string, error) {
	cache, err := CacheDir()
	if err != nil {
		return "", err
	}
	home := filepath.Join(cache, t.Name+"-"+t.Version)
	path := filepath.Join(home, t.Name)
	if _, err := os.Stat(path); err == nil {
		return path, nil // a static program serves every run
	}

	home += ChooseBuild().Suffix
	path = filepath.Join(home, t.Name)
	unlock, err := lockFile(ctx, home+".lock")
	if err != nil {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	defer unlock()
	if _, err := os.Stat(path); err == nil {
		return path, nil // another test was first
	} else if !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	work, err := os.MkdirTemp(cache, "build-")
	if err != nil {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	defer os.RemoveAll(work)
	built, err := t.build(ctx, work)
	if err != nil {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	if err := os.MkdirAll(home, 0o755); err != nil {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	if err := os.Rename(built, path); err != nil {
		return "", fmt.Errorf("install %s: %w", t, err)
	}
	return path, nil
}

// build builds or downloads the tool in the empty directory work, and returns its path.
func (t Tool) build(ctx context.Context, work string) (string, error) {
	if t.Name == "etcd" && strings.HasPrefix(t.Version, "3.4.") {
		return t.extractDebian(ctx, work)
	}
	if t.Name == "kubemanifests" {
		if err := os.WriteFile(filepath.Join(work, "main.go"), kubeManifests, 0o644); err != nil {
			return "", err
		}
	}
	get, pkg, err := t.source()
	if err != nil {
		return "", err
	}
	built := filepath.Join(work, "bin", t.Name)
	if err := t.createModule(ctx, work); err != nil {
		return "", err
	}
	steps := [][]string{
		{"go", "get", get + "@v" + t.Version},
		{"go", "build", "-mod=mod", "-ldflags=-s -w", "-o", built, pkg},
	}
	for _, step := range steps {
		if err := run(ctx, work, step...); err != nil {
			return "", err
		}
	}
	return built, nil
}

// createModule creates the module in which the tool is built. A basic tool gets the versions of requorum's libraries,
// because Go has compiled these already. Other tools, and the tests of other modules, use the tool's own versions.
func (t Tool) createModule(ctx context.Context, work string) error {
	out, err := exec.CommandContext(ctx, "go", "list", "-m", "-f", "{{.Path}} {{.Dir}}").Output()
	root, isOurs := strings.CutPrefix(strings.TrimSpace(string(out)), "github.com/requorum/requorum ")
	if err != nil || !isOurs || !slices.Contains(basicTools(), t) {
		return run(ctx, work, "go", "mod", "init", "build")
	}
	return run(ctx, root, "cp", "go.mod", "go.sum", work)
}

// extractDebian downloads Debian's package and extracts the server without installing the package.
func (t Tool) extractDebian(ctx context.Context, work string) (string, error) {
	if err := run(ctx, work, "apt-get", "download", "etcd-server"); err != nil {
		return "", fmt.Errorf("%w (etcd 3.4 comes from the package etcd-server of Debian 12; "+
			"if apt does not find it, run apt-get update as root)", err)
	}
	packages, err := filepath.Glob(filepath.Join(work, "etcd-server_*.deb"))
	if err != nil || len(packages) != 1 {
		return "", fmt.Errorf("apt-get download etcd-server created %d packages, want one", len(packages))
	}
	if !strings.HasPrefix(filepath.Base(packages[0]), "etcd-server_"+t.Version) {
		return "", fmt.Errorf("apt offers %s, not version %s: use Debian 12", filepath.Base(packages[0]), t.Version)
	}
	if err := run(ctx, work, "dpkg-deb", "-x", packages[0], "root"); err != nil {
		return "", err
	}
	return filepath.Join(work, "root", "usr", "bin", "etcd"), nil
}

// run runs a build command in dir, with the settings of [ChooseBuild] for a separate module.
func run(ctx context.Context, dir string, args ...string) error {
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = dir
	cmd.Env = slices.Concat(os.Environ(), ChooseBuild().Env, []string{"GOWORK=off", "PWD=" + dir})
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", strings.Join(args, " "), err, out)
	}
	return nil
}

// lockFile creates the file if necessary and gets an exclusive lock on it. It waits for the lock until ctx ends. The
// lock ends with the call of unlock or with the process.
func lockFile(ctx context.Context, path string) (unlock func(), err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	for {
		err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		if err == nil {
			return func() { f.Close() }, nil
		}
		if !errors.Is(err, syscall.EWOULDBLOCK) && !errors.Is(err, syscall.EINTR) {
			f.Close()
			return nil, fmt.Errorf("lock %s: %w", path, err)
		}
		select {
		case <-ctx.Done():
			f.Close()
			return nil, fmt.Errorf("wait for the lock %s: %w", path, ctx.Err())
		case <-time.After(100 * time.Millisecond):
		}
	}
}
