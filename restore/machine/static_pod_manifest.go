package machine

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/etcd"
)

// HeldSuffix ends the name of a manifest that a restore has moved away from the kubelet.
const HeldSuffix = ".held"

// StaticPod is the part of a static pod's manifest, in YAML or JSON, that matters here.
type StaticPod struct {
	Kind     string
	Metadata struct {
		Name, Namespace string
		Labels          map[string]string
	}
	Spec struct {
		Containers      []PodContainer
		InitContainers  []PodContainer  `yaml:"initContainers"`
		SecurityContext securityContext `yaml:"securityContext"`
		Volumes         []struct {
			Name     string
			HostPath *struct{ Path string } `yaml:"hostPath"`
		}
	}
}

// A PodContainer is one of the containers of a pod.
type PodContainer struct {
	Name, Image   string
	Command, Args []string
	Env           []struct {
		Name  string
		Value *string
	}
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
		SubPath   string `yaml:"subPath"`
	} `yaml:"volumeMounts"`
	SecurityContext securityContext `yaml:"securityContext"`
}

type securityContext struct {
	RunAsUser  *int `yaml:"runAsUser"`
	RunAsGroup *int `yaml:"runAsGroup"`
}

// ReadStaticPod reads the manifest of a pod.
func ReadStaticPod(path string) (StaticPod, error) {
	var p StaticPod
	data, err := disk.ReadFile(path)
	if err != nil {
		return p, err
	}
	if err := yaml.Unmarshal(data, &p); err != nil {
		return p, fmt.Errorf("%s is no manifest: %w", path, err)
	}
	if p.Kind != "Pod" {
		return p, fmt.Errorf("%s is no manifest of a pod, but of kind %q", path, p.Kind)
	}
	return p, nil
}

// argv returns the command line, as far as the manifest contains it.
func (c PodContainer) argv() []string {
	argv := append(slices.Clone(c.Command), c.Args...)
	for i := range argv {
		argv[i] = c.expand(argv[i])
	}
	return argv
}

var podVariable = regexp.MustCompile(`\$\$|\$\(([A-Za-z_][A-Za-z0-9_.-]*)\)`)

// expand replaces variables like the kubelet. Unknown variables stay.
func (c PodContainer) expand(text string) string {
	return podVariable.ReplaceAllStringFunc(text, func(v string) string {
		if v == "$$" {
			return "$"
		}
		for _, e := range c.Env {
			if e.Value != nil && "$("+e.Name+")" == v {
				return *e.Value
			}
		}
		return v
	})
}

// Program returns the name of the pod's program: kubeadm's name for the component, else the program of the first
// container.
func (p StaticPod) Program() string {
	if component := p.Metadata.Labels["component"]; component != "" || len(p.Spec.Containers) == 0 {
		return component
	}
	if argv := p.Spec.Containers[0].argv(); len(argv) > 0 {
		return filepath.Base(argv[0])
	}
	return ""
}

// IsFirstContainer reports whether a process is the pod's first container.
func (p StaticPod) IsFirstContainer(argv []string) bool {
	if len(p.Spec.Containers) == 0 || len(argv) == 0 {
		return false
	}
	want := p.Spec.Containers[0].argv()
	if len(want) == 0 || filepath.Base(argv[0]) != filepath.Base(want[0]) || len(argv) != len(want) {
		return false
	}
	for i := range want {
		if argv[i] != want[i] && i > 0 && !podVariable.MatchString(want[i]) {
			return false
		}
	}
	return true
}

// Port returns the port of an API server.
func (p StaticPod) Port() string {
	if len(p.Spec.Containers) > 0 {
		if set, _ := etcd.ParseFlags(p.Spec.Containers[0].argv(), nil); set["secure-port"] != "" { // same syntax
			return set["secure-port"]
		}
	}
	return "6443"
}

// Etcd returns the container that runs etcd, or nil.
func (p StaticPod) Etcd() *PodContainer {
	for i, c := range p.Spec.Containers {
		if argv := c.argv(); len(argv) > 0 && IsEtcd(argv[0]) || len(argv) == 0 && c.Name == "etcd" {
			return &p.Spec.Containers[i]
		}
	}
	for i, c := range p.Spec.Containers {
		if slices.ContainsFunc(c.argv(), func(arg string) bool { return strings.HasPrefix(arg, "--data-dir") }) {
			return &p.Spec.Containers[i]
		}
	}
	return nil
}

// EtcdCommand returns the arguments and the environment of etcd, without values that the manifest lacks. complete
// reports that it lacks none.
func (c PodContainer) EtcdCommand() (args, env []string, complete bool) {
	complete = true
	for _, e := range c.Env {
		if e.Value != nil && !podVariable.MatchString(c.expand(*e.Value)) {
			env = append(env, e.Name+"="+c.expand(*e.Value))
		} else if strings.HasPrefix(e.Name, "ETCD_") {
			complete = false
		}
	}
	for _, arg := range c.argv() {
		if !podVariable.MatchString(arg) {
			args = append(args, arg)
		} else if complete = false; !strings.HasPrefix(arg, "-") && len(args) > 0 {
			args = args[:len(args)-1] // its flag
		}
	}
	return args, env, complete
}

// DataDir returns the data dir in the container, or "" if the manifest does not name it.
func (c PodContainer) DataDir() string {
	args, env, _ := c.EtcdCommand()
	set, _ := etcd.ParseFlags(args, env)
	return set["data-dir"]
}

// HostPath returns the path on this machine of a path in the container, or "".
func (p StaticPod) HostPath(c *PodContainer, path string) string {
	best, found := "", ""
	for _, m := range c.VolumeMounts {
		if !disk.IsInside(path, filepath.Clean(m.MountPath)) || len(m.MountPath) < len(best) {
			continue
		}
		for _, v := range p.Spec.Volumes {
			if v.Name == m.Name {
				best, found = m.MountPath, ""
				if v.HostPath != nil {
					found = filepath.Join(v.HostPath.Path, m.SubPath,
						strings.TrimPrefix(path, filepath.Clean(m.MountPath)))
				}
			}
		}
	}
	return found
}

// Owner returns the user that the container runs as.
func (p StaticPod) Owner(c *PodContainer) *Owner {
	var o Owner
	for _, s := range []securityContext{p.Spec.SecurityContext, c.SecurityContext} {
		if s.RunAsUser != nil {
			o.UID = *s.RunAsUser
		}
		if s.RunAsGroup != nil {
			o.GID = *s.RunAsGroup
		}
	}
	return &o
}
