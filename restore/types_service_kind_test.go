package restore

import (
	"testing"

	"github.com/requorum/requorum/internal/hosts/servicekind"
	"github.com/requorum/requorum/internal/k8s/kube"
)

// Kubernetes runs both kinds of pod, but only a StatefulSet describes its members.
func TestServiceKind(t *testing.T) {
	for _, c := range []struct {
		member                            Member
		want                              servicekind.Kind
		isRunByKubernetes, hasPodTemplate bool
	}{
		{Member{}, servicekind.Unknown, false, false},
		{Member{Service: Service{Start: "etcd &"}}, servicekind.Commands, false, false},
		{Member{Service: Service{Systemd: "etcd"}}, servicekind.Systemd, false, false},
		{Member{Service: Service{Docker: "etcd"}}, servicekind.Docker, false, false},
		{Member{Service: Service{StaticPod: "/etcd.yaml"}}, servicekind.StaticPod, true, false},
		{Member{Service: Service{Pod: &kube.MemberPod{}}}, servicekind.StatefulSet, true, true},
		{Member{Host: "pod://db/etcd-0"}, servicekind.StatefulSet, true, true},
	} {
		kind, has := c.member.ServiceKind(), c.member.ServiceProperties()
		if kind != c.want || has.IsRunByKubernetes != c.isRunByKubernetes || has.HasPodTemplate != c.hasPodTemplate {
			t.Errorf("%+v: got kind %d with %+v", c, kind, has)
		}
	}
}
