package hosts

import (
	"crypto/x509"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
)

// Each image has its program, the roots of trust and a private spool, and serves without root by default.
func TestReleaseImageContents(t *testing.T) {
	r := builtRelease(t)
	for arch := range otherArch {
		dir, root := t.TempDir(), t.TempDir()
		must(t, "tar", "-xf", r.file(arch, "oci.tar"), "-C", dir)
		jq := func(filter, file string) string { return must(t, "jq", "-cj", filter, filepath.Join(dir, file)) }
		got := jq("[.os, .architecture, (.config | .User, .Volumes, .ExposedPorts, .Entrypoint, .Cmd)]",
			jq(".[0].Config", "manifest.json"))
		if want := `["linux","` + arch + `","65532:65532",{"/var/lib/requorum":{}},{"9379/tcp":{}},["/requorum"],` +
			`["-c","/etc/requorum/requorum.yaml","serve","--log-format","json"]]`; got != want {
			t.Errorf("the image has the settings\n%s, want\n%s", got, want)
		}
		must(t, "tar", "-xf", filepath.Join(dir, jq(".[0].Layers[0]", "manifest.json")), "-C", root)
		checkProgram(t, root+"/requorum", arch)
		const roots = "/etc/ssl/certs/ca-certificates.crt"
		if !x509.NewCertPool().AppendCertsFromPEM([]byte(must(t, "cat", root+roots))) {
			t.Errorf("the image for %s has no roots of trust", arch)
		}
		for path, want := range map[string]string{roots: "0:0 644", "/var/lib": "0:0 755",
			"/var/lib/requorum":       "65532:65532 711", // with kubeadm, the chart runs it as root without capabilities
			"/var/lib/requorum/spool": "65532:65532 700"} {
			if got := must(t, "stat", "--printf=%u:%g %a", root+path); got != want {
				t.Errorf("%s has the owner and mode %s, want %s", path, got, want)
			}
		}
	}
}

// Under containerd, with a read-only root as in a pod, the image takes a backup that contains the cluster's keys.
func TestReleaseImageBacksUp(t *testing.T) {
	r := builtRelease(t)
	s := newSite(t, 1)
	h := s.hosts[0]
	etcdtest.Put(t, s.found(t, h), "greeting", "hello")
	must(t, "cp", r.file(runtime.GOARCH, "oci.tar"), h.disk("srv", "image.tar"))
	// With --rootless, runc accepts read-only cgroups, so those of this machine stay as they are.
	h.exec(t, "unshare", "--cgroup", "mount", "-t", "cgroup2", "-o", "ro", "none", "/sys/fs/cgroup")
	etcdtest.WriteScript(t, h.disk("srv", "runc"),
		"#!/bin/sh\nexec "+runtimeFile("usr/sbin/runc")+` --rootless=true "$@"`)
	h.exec(t, "sh", "-ec", `cd /srv
install -d -o 65532 -g 65532 state state/backups
mkdir config
cat >config/requorum.yaml <<END
clusters: {dcs: {endpoints: ["`+h.clientURL()+`"], stores: [main]}}
stores: {main: {file: {path: /var/lib/requorum/backups}}}
allow_tmpfs_spool: true
END
cat >containerd.toml <<END
version = 2
root = "/srv/containerd"
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.grpc.v1.cri"]
END
PATH=/srv:$0:$PATH containerd --config containerd.toml --address /run/lab.sock >containerd.log 2>&1 &`,
		runtimeFile("usr/bin"))
	ctr := []string{runtimeFile("usr/bin/ctr"), "--address", "/run/lab.sock"}
	until(t, "containerd", func() bool {
		_, err := h.try(t, append(ctr, "version")...)
		return err == nil
	})
	h.exec(t, append(ctr, "images", "import", "/srv/image.tar")...)
	image := strings.TrimSpace(h.exec(t, append(ctr, "images", "list", "--quiet")...))
	if !strings.HasSuffix(image, "/requorum:"+strings.ReplaceAll(string(r), "+", "_")) {
		t.Fatalf("the image has the name %q", image)
	}
	run := func(args ...string) string {
		return h.exec(t, append(append(ctr, "run", "--rm", "--read-only", "--net-host", "--cgroup=", "--cpu-shares=0",
			"--mount=type=bind,src=/srv/config,dst=/etc/requorum,options=rbind:ro",
			"--mount=type=bind,src=/srv/state,dst=/var/lib/requorum,options=rbind:rw",
			image, args[0], "/requorum"), args...)...)
	}
	r.checkVersion(t, run("version", "-o", "json"), runtime.GOARCH)
	run("backup", "dcs")
	run("verify", "dcs")
	if got := run("get", "dcs", "greeting", "--quiet", "--print-value-only"); got != "hello" {
		t.Errorf("the backup has the value %q", got)
	}
}
