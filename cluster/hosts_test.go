package cluster

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/config"
)

// TestHostSettings shows that ssh evaluates the settings of all hosts at the same time, once for each host.
func TestHostSettings(t *testing.T) {
	dir := t.TempDir()
	// Each run waits for the others.
	script := fmt.Sprintf("#!/bin/sh\n: >%s/run.$$\nuntil [ -e \"$(ls %[1]s/run.* | sed -n 3p)\" ]; do sleep "+
		"0.02; done\necho user op\necho proxyjump none\n", dir)
	if err := os.WriteFile(filepath.Join(dir, "ssh"), []byte(script), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	cluster := &config.Cluster{Name: "dcs"}
	for i := range 3 {
		cluster.Members = append(cluster.Members, config.Member{Name: fmt.Sprint("m", i),
			Host: config.Host(fmt.Sprint("ssh://10.0.0.", i))})
	}
	session := NewSession(Unattended{}, Unattended{}, "")
	defer session.Close()
	target := session.Of(&config.Config{SpoolDir: config.Path(dir)}, cluster)
	hosts, err := target.MemberHosts()
	if err != nil || len(hosts) != 3 {
		t.Fatalf("%d hosts: %v", len(hosts), err)
	}
	for i, h := range hosts {
		if want := string(cluster.Members[i].Host); fmt.Sprint(h.On) != want {
			t.Errorf("member %d is on %s, not on %s", i, h.On, want)
		}
	}
	cluster.AgentDialer(target.Tunnel()) // which uses the same settings
	if runs, err := filepath.Glob(filepath.Join(dir, "run.*")); err != nil || len(runs) != 3 {
		t.Errorf("ssh ran %d times for three hosts: %v", len(runs), err)
	}
}
