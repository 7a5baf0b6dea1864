package restore

import (
	"strings"

	"github.com/requorum/requorum/internal/hosts/servicekind"
	"github.com/requorum/requorum/internal/k8s/kube"
)

// Kind returns which kind of service the fields describe. The service of a member in a StatefulSet is empty outside of
// a request to its host, so prefer [Member.ServiceKind].
//
// Kind is for requorum's own commands.
func (s Service) Kind() servicekind.Kind {
	switch {
	case s.Pod != nil:
		return servicekind.StatefulSet
	case s.Systemd != "":
		return servicekind.Systemd
	case s.StaticPod != "":
		return servicekind.StaticPod
	case s.Docker != "":
		return servicekind.Docker
	case s.Start != "" || s.Stop != "" || s.Status != "":
		return servicekind.Commands
	}
	return servicekind.Unknown
}

// ServiceKind returns the kind of service that runs the member. It is for requorum's own commands.
func (m Member) ServiceKind() servicekind.Kind {
	if strings.HasPrefix(m.Host, kube.PodScheme) {
		return servicekind.StatefulSet
	}
	return m.Service.Kind()
}

// ServiceProperties returns the properties of [Member.ServiceKind]. It is for requorum's own commands.
func (m Member) ServiceProperties() servicekind.Properties { return m.ServiceKind().Properties() }
