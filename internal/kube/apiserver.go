package kube

import (
	"encoding/json"
	"slices"
	"strings"
)

// These keys begin below the prefix of a cluster.
const (
	// Registrations has a leased key for each API server that works, which is named after its address.
	Registrations = "masterleases/"
	// APIServerPods begins the keys of the pods by which kubelets show the manifests of API servers.
	APIServerPods = "pods/kube-system/kube-apiserver-"
)

// An Override is a further etcd cluster, in which API servers store some resources. They are not ready without it.
type Override struct {
	Resources []string // such as events
	Endpoints []string
}

// String describes the cluster for a person.
func (o Override) String() string {
	return "the etcd for " + strings.Join(o.Resources, " and ") + " at " + strings.Join(o.Endpoints, ", ")
}

// AddOverrides adds the clusters in --etcd-servers-overrides of a stored static pod to all. Each cluster is listed
// once. A pod that cannot be read adds nothing.
func AddOverrides(all []Override, pod []byte) []Override {
	if meta, _ := ReadMetadata(pod); meta.Annotations["kubernetes.io/config.mirror"] == "" {
		return all
	}
	for _, value := range FlagValues(readCommand(pod), "etcd-servers-overrides") {
		for item := range strings.SplitSeq(value, ",") { // GROUP/RESOURCE#URL;URL
			resource, urls, _ := strings.Cut(item, "#")
			if urls == "" {
				continue
			}
			resource, endpoints := strings.TrimPrefix(resource, "/"), strings.Split(urls, ";")
			slices.Sort(endpoints)
			i := slices.IndexFunc(all, func(o Override) bool { return slices.Equal(o.Endpoints, endpoints) })
			if i < 0 {
				all = append(all, Override{Resources: []string{resource}, Endpoints: endpoints})
			} else if !slices.Contains(all[i].Resources, resource) {
				all[i].Resources = append(all[i].Resources, resource)
			}
		}
	}
	return all
}

// FlagValues returns the values of a flag in a command line.
func FlagValues(argv []string, flag string) (values []string) {
	for i, arg := range argv {
		if value, ok := strings.CutPrefix(arg, "--"+flag+"="); ok {
			values = append(values, value)
		} else if arg == "--"+flag && i+1 < len(argv) {
			values = append(values, argv[i+1])
		}
	}
	return values
}

// readCommand returns the commands and arguments of all containers of a stored pod, as far as they can be read.
func readCommand(pod []byte) (argv []string) {
	const podSpec, specContainers, containerCommand, containerArgs = 2, 2, 3, 4
	content, isProtobuf := unwrap(pod)
	if !isProtobuf {
		var object struct {
			Spec struct {
				Containers []struct{ Command, Args []string }
			}
		}
		_ = json.Unmarshal(content, &object)
		for _, c := range object.Spec.Containers {
			argv = slices.Concat(argv, c.Command, c.Args)
		}
		return argv
	}
	spec, _ := ParseMessage(content, envelopeObject, podSpec)
	for container := range spec.fields() {
		if container.id != specContainers {
			continue
		}
		parsed, _ := ParseMessage(container.Bytes)
		for f := range parsed.fields() {
			if f.id == containerCommand || f.id == containerArgs {
				argv = append(argv, string(f.Bytes))
			}
		}
	}
	return argv
}
