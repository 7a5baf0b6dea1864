package restore

import (
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
)

func TestDescribeStart(t *testing.T) {
	for want, m := range map[string]hostapi.Member{
		"":                                       {Service: hostapi.Service{Systemd: "etcd.service"}},
		"systemctl start etcd@main on m1":        {Service: hostapi.Service{Systemd: "etcd@main"}},
		"docker start shop-etcd-1 on m1":         {Service: hostapi.Service{Docker: "shop-etcd-1"}},
		"let the kubelet on m1 run /m/etcd.yaml": {Service: hostapi.Service{StaticPod: "/m/etcd.yaml"}},
		"let the StatefulSet run the pod db/m1":  {Host: "pod://db/m1"},
	} {
		m.Name = "m1"
		if got := describeStart(m); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
