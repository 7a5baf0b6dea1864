package hostapi

import (
	"testing"

	"github.com/requorum/requorum/internal/kube"
)

// Kubernetes runs both kinds of pod, but only a StatefulSet describes its members.
func TestServiceKind(t *testing.T) {
	for _, c := range []struct {
		member                            Member
		want                              ServiceKind
		isRunByKubernetes, hasPodTemplate bool
	}{
		{Member{}, ServiceUnknown, false, false},
		{Member{Service: Service{Start: "etcd &"}}, ServiceCommands, false, false},
		{Member{Service: Service{Systemd: "etcd"}}, ServiceSystemd, false, false},
		{Member{Service: Service{Docker: "etcd"}}, ServiceDocker, false, false},
		{Member{Service: Service{StaticPod: "/etcd.yaml"}}, ServiceStaticPod, true, false},
		{Member{Service: Service{Pod: &kube.MemberPod{}}}, ServiceStatefulSet, true, true},
		{Member{Host: "pod://db/etcd-0"}, ServiceStatefulSet, true, true},
	} {
		kind, has := c.member.ServiceKind(), c.member.ServiceProperties()
		if kind != c.want || has.IsRunByKubernetes != c.isRunByKubernetes || has.HasPodTemplate != c.hasPodTemplate {
			t.Errorf("%+v: got kind %d with %+v", c, kind, has)
		}
	}
}
