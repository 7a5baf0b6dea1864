package kube

import (
	"strings"
	"testing"
)

func TestEndpointMovesOnlyFromALostMachine(t *testing.T) {
	old, successor := Machine{"cp1", "10.0.0.1"}, Machine{"new1", "10.0.1.1"}
	for _, c := range []struct {
		configured string
		now        Machine
		want       Endpoint
	}{
		{"api.example:443", successor, Endpoint{Stored: "api.example:443"}},
		{"10.0.0.9", successor, Endpoint{Stored: "10.0.0.9:6443"}},
		{"10.0.0.1:6443", old, Endpoint{Stored: "10.0.0.1:6443"}},
		{"cp1:6443", Machine{"cp1", "10.0.1.1"}, Endpoint{Stored: "cp1:6443"}},
		{"10.0.0.1", successor, Endpoint{"10.0.0.1:6443", "10.0.1.1:6443"}},
		{"cp1:6443", successor, Endpoint{"cp1:6443", "10.0.1.1:6443"}},
		{"", successor, Endpoint{"10.0.0.1:6443", "10.0.1.1:6443"}},
	} {
		config := &KubeadmConfig{cluster: map[string]any{endpointKey: c.configured}, etcd: map[string]any{},
			machines: []Machine{old}, apiServer: func(string) string { return "10.0.0.1:6443" }}
		if config.PlaceOn([]Machine{c.now}); config.Endpoint != c.want {
			t.Errorf("%q on %v: got %+v, want %+v", c.configured, c.now, config.Endpoint, c.want)
		}

		text, err := config.ForNode(c.now.Name, "https://"+c.now.Address+":2380", "")
		isMoved := strings.Contains(string(text), endpointKey+": 10.0.1.1:6443")
		if err != nil || isMoved != (c.want.New != "" && c.configured != "") {
			t.Errorf("%q on %v: %v\n%s", c.configured, c.now, err, text)
		}
	}
}

func TestRewriteEndpoint(t *testing.T) {
	moved := Endpoint{"10.0.0.1:6443", "10.0.1.1:6443"}
	for text, want := range map[string]string{
		"    server: https://10.0.0.1:6443\n  name: x\n": "    server: https://10.0.1.1:6443\n  name: x\n",
		"controlPlaneEndpoint: 10.0.0.1\n":               "controlPlaneEndpoint: 10.0.1.1:6443\n",
		"server: https://10.0.0.10:6443\n":               "server: https://10.0.0.10:6443\n",
		"certSANs:\n- 10.0.0.1\n":                        "certSANs:\n- 10.0.0.1\n",
	} {
		if got := moved.Rewrite(text); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
