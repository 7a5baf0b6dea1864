package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/restore/hostapi"
)

// hostTimeout limits how long one host can delay a backup.
const hostTimeout = time.Minute

// An OpenHost returns the host that [hostapi.Member].Host names.
type OpenHost func(host string) (hostapi.Host, error)

// A Collector reads the files for a backup.
type Collector struct {
	Paths       []string // that the configuration lists
	APIServer   string   // the manifest of an API server on this machine, which names more files; can be empty
	IsEncrypted bool     // the backup is; otherwise no file is read

	Copies  disk.Copies      // preferred to the hosts
	Members []hostapi.Member // the machines that have the files
	Here    hostapi.Host     // this machine
	// Connect is called at most once by each Collect, which then calls disconnect.
	Connect func() (open OpenHost, disconnect func() error, err error)
}

// Collect returns the contents of the files, and the error of each file that is missing from them, by their paths.
func (c Collector) Collect(ctx context.Context) (found map[string][]byte, failed map[string]error) {
	api, err := readAPIServer(ctx, c.Here, c.APIServer)
	if c.IsEncrypted {
		found, failed = c.read(ctx, slices.Concat(c.Paths, api.Shared))
	} else { // new certificates can be made, but no new key for the Secrets
		failed = failAll(slices.Concat(c.Paths, api.EncryptionFiles),
			errors.New("files are only stored encrypted, and there are no recipients"))
	}
	if err != nil {
		failed[c.APIServer] = err
	}
	return found, failed
}

// Renew brings the copies of files up to date from the hosts. It returns the errors of those that stay as they are.
func (c Collector) Renew(ctx context.Context) error {
	found, failed := c.read(ctx, slices.DeleteFunc(slices.Clone(c.Paths), func(p string) bool { return !c.Copies.Has(p) }))
	var errs []error
	for _, path := range c.Paths {
		err := failed[path]
		if len(found[path]) > 0 {
			_, err = c.Copies.Put(path, found[path])
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("renew the copy of %s: %w", path, err))
		}
	}
	return errors.Join(errs...)
}

// read reads files from their copies, and the others on the hosts. It changes paths.
func (c Collector) read(ctx context.Context, paths []string) (map[string][]byte, map[string]error) {
	if len(paths) == 0 {
		return nil, map[string]error{}
	}
	open, disconnect, err := c.Connect()
	if err != nil {
		return nil, failAll(paths, err)
	}
	defer func() { _ = disconnect() }() // the files are read by then
	copied := c.Copies.Read(paths)
	paths = slices.DeleteFunc(paths, func(path string) bool { return copied[path] != nil })
	found, failed := readOnHosts(ctx, c.Members, paths, open)
	maps.Copy(found, copied)
	return found, failed
}

// failAll returns the same error for each path.
func failAll(paths []string, err error) map[string]error {
	failed := map[string]error{}
	for _, path := range paths {
		failed[path] = err
	}
	return failed
}

// readOnHosts reads each path on the first host that has it, and returns the first error of each other path. This
// machine comes first. It counts only if it is one of the machines or there are none, because it can belong to
// another cluster.
func readOnHosts(ctx context.Context, members []hostapi.Member, paths []string,
	open OpenHost) (kube.FileSet, map[string]error) {
	hosts := slices.DeleteFunc(slices.Clone(members), func(m hostapi.Member) bool { return m.Host == hostapi.HostLocal })
	if len(members) == 0 || len(hosts) < len(members) {
		hosts = slices.Insert(hosts, 0, hostapi.Member{Name: "this machine", Host: hostapi.HostLocal})
	}
	set, failed := kube.FileSet{}, failAll(paths, nil)
	for _, m := range hosts {
		ctx, cancel := timeout.Limit(ctx, hostTimeout, fmt.Errorf("%s does not answer", m.Host))
		for path := range failed {
			var f kube.File
			host, err := open(m.Host)
			if err == nil {
				f, err = inspect(ctx, hostapi.Placed{Member: m, On: host}, path)
			}
			if err != nil || f.Missing {
				failed[path] = cmp.Or(failed[path], err, fmt.Errorf("it does not exist on %s", m.Name))
				continue
			}
			set[path] = f.Data
			delete(failed, path)
		}
		cancel()
	}
	return set, failed
}

// readAPIServer returns what the static pod of an API server on a host is configured with. The result is empty after
// an error, and if manifest is "".
func readAPIServer(ctx context.Context, host hostapi.Host, manifest string) (kube.ControlPlaneHost, error) {
	if manifest == "" {
		return kube.ControlPlaneHost{}, nil
	}
	s, err := host.Inspect(ctx, hostapi.InspectRequest{ControlPlane: true,
		Member: hostapi.Member{Service: hostapi.Service{StaticPod: manifest}}})
	if err != nil {
		return kube.ControlPlaneHost{}, err
	}
	if s.ControlPlane == nil || len(s.ControlPlane.Shared) == 0 {
		return kube.ControlPlaneHost{}, errors.New("no readable manifest of kube-apiserver names files here, so the " +
			"certificates and keys of Kubernetes are unknown")
	}
	return *s.ControlPlane, nil
}

func inspect(ctx context.Context, m hostapi.Placed, path string) (kube.File, error) {
	s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, File: path})
	if err != nil || s.File == nil {
		return kube.File{}, cmp.Or(err, fmt.Errorf("the host of %s reads no files", m.Name))
	}
	return *s.File, nil
}
