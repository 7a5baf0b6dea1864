package e2e

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// usualRights are what most people give a backup job.
var usualRights = []string{"s3:ListBucket", "s3:GetObject", "s3:PutObject", "s3:DeleteObject"}

// initWithUsualRights sets up backups beside those of the site, whose credentials have only the usual rights.
func (s *site) initWithUsualRights(endpoint string) {
	s.t.Helper()
	store := "s3://" + s.bucket + "/init?region=us-east-1&endpoint=" + endpoint
	r := s.run("-c", "new.yaml", "init", "dcs", "--endpoints", s.endpoints[0], "--store", store, "--encrypt",
		"--spool-dir", "spool", "--allow-tmpfs-spool").Exits(s.t, command.ExitOK)
	output := r.Stdout + r.Stderr
	if strings.Count(output, "s3:ListBucketMultipartUploads") != 1 || strings.Contains(output, "no backups") {
		s.t.Errorf("init must name the optional right once, and accept the credentials:\n%s", r)
	}
}

// The rights that only remove unfinished uploads are optional: init and config check name them once, and expire
// succeeds.
func TestUsualRightsAreEnough(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true,
		cluster: "    retention: {last: 1, minimum: 1, delete_after: 0s}\n"})
	const list, abort = "s3:ListBucketMultipartUploads", "s3:AbortMultipartUpload"
	all := s.env
	for _, further := range [][]string{{list, abort}, {list}, nil} {
		access, secret := s.s3.User(t, s.bucket, slices.Concat(usualRights, further)...)
		s.env = append(slices.Clone(all), "AWS_ACCESS_KEY_ID="+access, "AWS_SECRET_ACCESS_KEY="+secret)
		warnings := s.run("config", "check", "--stores-only").Exits(t, command.ExitOK).Stderr
		for _, right := range []string{list, abort} {
			if n := strings.Count(warnings, right); n > 1 || n == 1 == slices.Contains(further, right) {
				t.Errorf("with %q, config check names %s %d times:\n%s", further, right, n, warnings)
			}
		}
	}
	s.initWithUsualRights(s.s3.Endpoint)

	pause(s.backup())
	newest := s.backup()
	s.run("expire", "dcs").Exits(t, command.ExitOK)
	if left := s.list(); len(left) != 1 || left[0].ID != newest.ID {
		t.Errorf("expire has left %+v, want only %s", left, newest.ID)
	}
}

// A server that confirms no checksum cannot prove a backup to credentials that may not read databases.
func TestUnconfirmedChecksumIsNamed(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	target, _ := url.Parse(s.s3.Endpoint) // it is valid
	server := httputil.NewSingleHostReverseProxy(target)
	server.ModifyResponse = func(r *http.Response) error {
		r.Header.Del("X-Amz-Checksum-Crc64nvme")
		return nil
	}
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if (r.Method == http.MethodGet || r.Method == http.MethodHead) && strings.Contains(r.URL.Path, "/db.zst") {
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
			return
		}
		server.ServeHTTP(w, r)
	}))
	defer proxy.Close()
	s.throughS3(proxy.URL)
	s.configure()

	s.run("config", "check", "--stores-only").Exits(t, command.ExitUsage, "CRC64NVME", "s3:GetObject")
	s.run("backup", "dcs").Exits(t, command.ExitError, "CRC64NVME", "s3:GetObject")
}
