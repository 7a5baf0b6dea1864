package restore

import "testing"

func TestDescribeStart(t *testing.T) {
	for want, m := range map[string]Member{
		"":                                       {Service: Service{Systemd: "etcd.service"}},
		"systemctl start etcd@main on m1":        {Service: Service{Systemd: "etcd@main"}},
		"docker start shop-etcd-1 on m1":         {Service: Service{Docker: "shop-etcd-1"}},
		"let the kubelet on m1 run /m/etcd.yaml": {Service: Service{StaticPod: "/m/etcd.yaml"}},
		"let the StatefulSet run the pod db/m1":  {Host: "pod://db/m1"},
	} {
		m.Name = "m1"
		if got := describeStart(m); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
