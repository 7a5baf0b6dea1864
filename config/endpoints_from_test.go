package config

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestEndpointsFrom(t *testing.T) {
	const pod = "{kind: Pod, spec: {containers: [{command: [etcd, '--advertise-client-urls=https://a:1,https://b:1']}]}}"
	const from = "endpoints_from: etcd.yaml"
	for name, c := range map[string]struct {
		manifest, keys string
		want           []URL // nil: a problem at endpoints_from
	}{
		"kubeadm":    {pod, from, []URL{"https://a:1"}},
		"overridden": {pod, from + ", endpoints: ['https://own:1']", []URL{"https://own:1"}},
		"no file":    {pod, "endpoints_from: other.yaml", nil},
		"no pod":     {"kind: Secret", from, nil},
		"no etcd":    {"{kind: Pod, spec: {containers: [{command: [sleep]}]}}", from, nil},
		"no URL":     {"{kind: Pod, spec: {containers: [{command: [etcd]}]}}", from, nil},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "etcd.yaml"), []byte(c.manifest), 0o600); err != nil {
				t.Fatal(err)
			}
			text := "{clusters: {dcs: {stores: [s], " + c.keys + "}}, election: {" + c.keys + "}, " +
				"stores: {s: {file: {path: /backups}}}}"
			cfg, err := Parse(filepath.Join(dir, "requorum.yaml"), []byte(text), os.LookupEnv)

			problems, _ := errors.AsType[Problems](err)
			switch {
			case c.want == nil:
				if len(problems) != 2 || !problems.Within("clusters.dcs.endpoints_from") ||
					!problems.Within("election.endpoints_from") {
					t.Errorf("got %v, want one problem for each endpoints_from", err)
				}
			case err != nil:
				t.Fatal(err)
			case !slices.Equal(cfg.Clusters["dcs"].Endpoints, c.want), !slices.Equal(cfg.Election.Endpoints, c.want):
				t.Errorf("got %q and %q, want %q", cfg.Clusters["dcs"].Endpoints, cfg.Election.Endpoints, c.want)
			}
		})
	}
}
