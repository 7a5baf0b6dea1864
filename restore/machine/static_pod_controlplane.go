package machine

import (
	"errors"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/requorum/requorum/internal/kube"
)

const encryptionFlag = "encryption-provider-config"

// findComponent returns the pod of a program from the first manifest in dirs that runs it, or nil.
func findComponent(program string, dirs ...string) *StaticPod {
	for _, dir := range dirs {
		entries, _ := os.ReadDir(dir) // then it is unknown
		for _, e := range entries {
			ext := filepath.Ext(strings.TrimSuffix(e.Name(), HeldSuffix))
			if strings.HasPrefix(e.Name(), ".") || ext != ".yaml" && ext != ".yml" {
				continue
			}
			p, err := ReadStaticPod(filepath.Join(dir, e.Name()))
			if err == nil && p.Program() == program && len(p.Spec.Containers) > 0 {
				return &p
			}
		}
	}
	return nil
}

// flagValues returns the values of a flag of the first container. p can be nil.
func (p *StaticPod) flagValues(flag string) []string {
	if p == nil {
		return nil
	}
	return kube.FlagValues(p.Spec.Containers[0].argv(), flag)
}

// readFiles returns the files of this machine that a flag names, or nil if one cannot be read.
func (p *StaticPod) readFiles(flag string) kube.FileSet {
	set := kube.FileSet{}
	for _, value := range p.flagValues(flag) {
		path := p.HostPath(&p.Spec.Containers[0], value)
		data, err := kube.ReadFile(path)
		if err != nil {
			return nil
		}
		set[path] = data
	}
	return set
}

// ReadControlPlane returns what the static pods in dirs are configured with, or nil if there is no API server.
func ReadControlPlane(dirs ...string) *kube.ControlPlaneHost {
	server := findComponent("kube-apiserver", dirs...)
	if server == nil {
		return nil
	}
	h := &kube.ControlPlaneHost{CA: findComponent("kube-controller-manager", dirs...).readFiles("root-ca-file"),
		ServiceAccount: server.readFiles("service-account-key-file"), Shared: server.sharedFiles(),
		EncryptionFiles: server.hostPaths(encryptionFlag), Server: server.describeAPIServer(),
		IsStacked: findComponent("etcd", dirs...) != nil}
	if h.CA != nil && len(h.CA) == 0 { // no controller manager names it; kubeadm uses one CA for both flags
		h.CA = server.readFiles("client-ca-file")
	}
	if h.Server.Etcd.Servers != nil { // otherwise a script has the flags
		h.Encryption = server.readFiles(encryptionFlag)
	}
	for _, data := range h.Encryption {
		if (kube.Keys{}).Add(data) != nil {
			h.Encryption = nil
		}
	}
	return h
}

// ReadStoppedControlPlane returns the control plane that is installed beside a directory without its manifests, or nil.
// It goes by files that kubeadm makes for each machine: kubeadm reset removes them, and backups do not have them.
func ReadStoppedControlPlane(manifests string) *kube.ControlPlaneHost {
	read := func(names ...string) (set kube.FileSet) {
		for _, name := range names {
			path := filepath.Join(filepath.Dir(manifests), name)
			data, err := kube.ReadFile(path)
			if err != nil {
				continue
			}
			if set == nil {
				set = kube.FileSet{}
			}
			set[path] = data
		}
		return set
	}

	// Kubespray has ssl in the place of pki.
	marks := []string{"controller-manager.conf", "pki/apiserver.crt", "ssl/apiserver.crt"}
	isInstalled := slices.ContainsFunc(marks, func(name string) bool {
		_, err := os.Lstat(filepath.Join(filepath.Dir(manifests), name)) // an unreadable file counts, too
		return err == nil
	})
	if !isInstalled {
		return nil
	}
	return &kube.ControlPlaneHost{LacksManifest: true, CA: read("pki/ca.crt", "ssl/ca.crt"),
		ServiceAccount: read("pki/sa.pub", "ssl/sa.pub")}
}

// findAPIServer returns the API server whose manifest is in a directory, or nil.
func findAPIServer(dir string) *kube.APIServer {
	server := findComponent("kube-apiserver", dir)
	if server == nil {
		return nil
	}
	return new(server.describeAPIServer())
}

func (p *StaticPod) describeAPIServer() kube.APIServer {
	last := func(values []string) string {
		if len(values) == 0 {
			return ""
		}
		return values[len(values)-1]
	}
	a := kube.APIServer{Files: slices.DeleteFunc(p.sharedFiles(), isAbsent), Prefixes: p.flagValues("etcd-prefix"),
		Address: last(p.flagValues("advertise-address")),
		Etcd: kube.EtcdAccess{CA: last(p.hostPaths("etcd-cafile")), Cert: last(p.hostPaths("etcd-certfile")),
			Key: last(p.hostPaths("etcd-keyfile"))}}
	for _, list := range p.flagValues("etcd-servers") {
		a.Etcd.Servers = append(a.Etcd.Servers, strings.Split(list, ",")...)
	}
	return a
}

// hostPaths returns the paths on this machine of the files that a flag names. p can be nil.
func (p *StaticPod) hostPaths(flag string) (paths []string) {
	for _, value := range p.flagValues(flag) {
		if path := p.HostPath(&p.Spec.Containers[0], value); filepath.IsAbs(path) {
			paths = append(paths, path)
		}
	}
	return paths
}

// sharedFiles returns the files that the flags of an API server name in its mounts, except for those that each machine
// gets from its installer. It includes a named file that this process cannot see, but the key of a CA only if it
// exists. It includes the CA of etcd only with its key, because new machines could not get certificates from it
// otherwise.
func (p *StaticPod) sharedFiles() (all []string) {
	add := func(path string) {
		if !slices.Contains(all, path) {
			all = append(all, path)
		}
	}

	container := &p.Spec.Containers[0]
	for flag, named := range namedPaths(container.argv()) {
		path := p.HostPath(container, named)
		if !filepath.IsAbs(path) || !isSharedInput(flag, path) {
			continue
		}
		if key := strings.TrimSuffix(path, ".crt") + ".key"; !isAbsent(key) {
			add(path)
			add(key)
		} else if flag != "etcd-cafile" {
			add(path)
		}
	}
	return all
}

// namedPaths yields the absolute paths in the values of a command line, each with the name of its flag.
func namedPaths(argv []string) iter.Seq2[string, string] {
	return func(yield func(flag, path string) bool) {
		var flag string
		for _, value := range argv {
			if rest, isFlag := strings.CutPrefix(value, "--"); isFlag {
				flag, value, _ = strings.Cut(rest, "=")
			}
			if flag == "tls-sni-cert-key" { // CERT,KEY:NAMES
				value, _, _ = strings.Cut(value, ":")
			}
			for path := range strings.SplitSeq(value, ",") {
				if flag != "" && filepath.IsAbs(path) && !yield(flag, path) {
					return
				}
			}
		}
	}
}

// isSharedInput reports whether a path in a flag of the API server is a file that it reads, and that no installer
// issues for each machine.
func isSharedInput(flag, path string) bool {
	issuedByKubeadm := []string{"apiserver", "apiserver-kubelet-client", "front-proxy-client"}
	name := strings.TrimSuffix(strings.TrimSuffix(filepath.Base(path), ".crt"), ".key")
	isPerMachine := slices.Contains(issuedByKubeadm, name) || flag == "etcd-certfile" || flag == "etcd-keyfile"
	isOutput := flag == "log-file" || strings.HasSuffix(flag, "-path") || strings.HasSuffix(flag, "-dir")

	info, err := os.Stat(path)
	return !isPerMachine && !isOutput && (err != nil || info.Mode().IsRegular())
}

func isAbsent(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, fs.ErrNotExist)
}
