package restorefiles

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/k8s/files"
	"github.com/requorum/requorum/internal/k8s/kubeadm"
	"github.com/requorum/requorum/internal/sys/patience"
	"github.com/requorum/requorum/restore"
)

// hostTimeout limits how long one host can delay a backup.
const hostTimeout = time.Minute

// FailAll returns the same error for each path.
func FailAll(paths []string, err error) map[string]error {
	failed := map[string]error{}
	for _, path := range paths {
		failed[path] = err
	}
	return failed
}

// Collect reads each path on the first host that has it, and returns the first error of each other path. This machine
// comes first. It counts only if it has a member or there are no members, because it can belong to another cluster.
func Collect(ctx context.Context, members []restore.Member, paths []string,
	open func(host string) (restore.Host, error)) (files.Set, map[string]error) {
	hosts := slices.DeleteFunc(slices.Clone(members), func(m restore.Member) bool { return m.Host == restore.HostLocal })
	if len(members) == 0 || len(hosts) < len(members) {
		hosts = slices.Insert(hosts, 0, restore.Member{Name: "this machine", Host: restore.HostLocal})
	}
	set, failed := files.Set{}, FailAll(paths, nil)
	for _, m := range hosts {
		ctx, cancel := patience.Limit(ctx, hostTimeout, fmt.Errorf("%s does not answer", m.Host))
		for path := range failed {
			var f files.File
			host, err := open(m.Host)
			if err == nil {
				f, err = inspect(ctx, restore.Placed{Member: m, On: host}, path)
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

// ReadAPIServer returns what the static pod of an API server on a host is configured with. The result is empty after
// an error, and if manifest is "".
func ReadAPIServer(ctx context.Context, host restore.Host, manifest string) (kubeadm.Host, error) {
	if manifest == "" {
		return kubeadm.Host{}, nil
	}
	s, err := host.Inspect(ctx, restore.InspectRequest{ControlPlane: true,
		Member: restore.Member{Service: restore.Service{StaticPod: manifest}}})
	if err != nil {
		return kubeadm.Host{}, err
	}
	if s.ControlPlane == nil || len(s.ControlPlane.Shared) == 0 {
		return kubeadm.Host{}, errors.New("no readable manifest of kube-apiserver names files here, so the " +
			"certificates and keys of Kubernetes are unknown")
	}
	return *s.ControlPlane, nil
}

func inspect(ctx context.Context, m restore.Placed, path string) (files.File, error) {
	s, err := m.On.Inspect(ctx, restore.InspectRequest{Member: m.Member, File: path})
	if err != nil || s.File == nil {
		return files.File{}, cmp.Or(err, fmt.Errorf("the host of %s reads no files", m.Name))
	}
	return *s.File, nil
}
