package hostapi

import (
	"strings"

	"github.com/requorum/requorum/internal/kube"
)

// This file lists the kinds of service that run an etcd member, and how they differ.
//
// A rule asks for a field of [ServiceProperties]. Only code that needs the name of a unit, a manifest or a container
// switches on the [ServiceKind].

// A ServiceKind is a way to start and stop a member.
type ServiceKind int

// The kinds of service.
const (
	ServiceUnknown     ServiceKind = iota // no service is configured, or was found
	ServiceCommands                       // the operator's own shell commands
	ServiceSystemd                        // a unit of the system's service manager
	ServiceDocker                         // a container of a Docker engine
	ServiceStaticPod                      // a manifest in the directory that a kubelet watches
	ServiceStatefulSet                    // a pod of a StatefulSet
)

// ServiceProperties are the differences between the kinds. The zero value describes a plain process on a machine.
type ServiceProperties struct {
	// IsRunByKubernetes means that a ban on starts takes the pod away from Kubernetes, which can end a running etcd.
	// Only a start gives the pod back.
	IsRunByKubernetes bool
	// HasPodTemplate means that the member and its settings are read from a StatefulSet. The configuration has no
	// service for the member, and nothing to compare the settings with.
	HasPodTemplate bool
	// SharesOnlyVolume means that requorum reaches the member's volume from another pod, and has no access to the
	// machine. It cannot see or start etcd's process there, and files outside of the volume do not last.
	SharesOnlyVolume bool
	// StartsTogether means that the members cannot be started in turn.
	StartsTogether bool

	// HasControlPlane means that the machine belongs to a control plane of Kubernetes, whose other programs are stopped
	// together with etcd.
	HasControlPlane bool
	// MovesManifest means that a ban on starts moves a manifest away. A start must move it back even if etcd runs.
	MovesManifest bool

	// HasDockerNetwork means that the member's addresses and ports need not be those of its machine. The Docker engine
	// knows how they are reached.
	HasDockerNetwork bool
	// HasDockerVolume means that the data dir is mounted into a container. So it cannot be exchanged as a whole, and it
	// can be lost together with the directories above it.
	HasDockerVolume bool

	// CanKill means that a stop can kill etcd instead of waiting for the streams of its clients.
	CanKill bool
	// MayHaveDynamicUser means that etcd can run as a user who exists only while it runs.
	MayHaveDynamicUser bool
	// IsScripted means that the service consists of shell commands, which a person may have written for one member.
	IsScripted bool
	// DiffersByMember means that the service of one member is no model for another member.
	DiffersByMember bool
}

var properties = map[ServiceKind]ServiceProperties{
	ServiceCommands:    {IsScripted: true, DiffersByMember: true},
	ServiceSystemd:     {CanKill: true, MayHaveDynamicUser: true},
	ServiceDocker:      {CanKill: true, HasDockerNetwork: true, HasDockerVolume: true, DiffersByMember: true},
	ServiceStaticPod:   {IsRunByKubernetes: true, CanKill: true, HasControlPlane: true, MovesManifest: true},
	ServiceStatefulSet: {IsRunByKubernetes: true, HasPodTemplate: true, SharesOnlyVolume: true, StartsTogether: true},
}

// Properties returns the properties of the kind. [ServiceUnknown] has the zero value.
func (k ServiceKind) Properties() ServiceProperties { return properties[k] }

// Kind returns which kind of service the fields describe. The service of a member in a StatefulSet is empty outside of
// a request to its host, so prefer [Member.ServiceKind].
func (s Service) Kind() ServiceKind {
	switch {
	case s.Pod != nil:
		return ServiceStatefulSet
	case s.Systemd != "":
		return ServiceSystemd
	case s.StaticPod != "":
		return ServiceStaticPod
	case s.Docker != "":
		return ServiceDocker
	case s.Start != "" || s.Stop != "" || s.Status != "":
		return ServiceCommands
	}
	return ServiceUnknown
}

// ServiceKind returns the kind of service that runs the member.
func (m Member) ServiceKind() ServiceKind {
	if strings.HasPrefix(m.Host, kube.PodScheme) {
		return ServiceStatefulSet
	}
	return m.Service.Kind()
}

// ServiceProperties returns the properties of [Member.ServiceKind].
func (m Member) ServiceProperties() ServiceProperties { return m.ServiceKind().Properties() }
