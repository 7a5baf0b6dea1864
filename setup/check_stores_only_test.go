package setup

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
)

// With the role that only verifies, the Helm chart would be installed and take no backup.
func TestRequireStoresRejectsAnotherRole(t *testing.T) {
	bucket := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet:
			fmt.Fprint(w, "<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>")
		case !strings.Contains(r.URL.Path, "/runs/"):
			http.Error(w, "<Error><Code>AccessDenied</Code></Error>", http.StatusForbidden)
		}
	}))
	defer bucket.Close()

	cfg, err := config.Parse("requorum.yaml", fmt.Appendf(nil, `
clusters: {dcs: {endpoints: [%[1]q], stores: [main]}}
spool_dir: /dev/null/spool
stores:
  main: {s3: {bucket: b, region: r, endpoint: %[1]q, path_style: true, access_key: dummy, secret_key: dummy}}`,
		bucket.URL), os.LookupEnv)
	if err != nil {
		t.Fatal(err)
	}

	if problems := ProbeStores(t.Context(), cfg); len(problems) > 0 {
		t.Errorf("the role cannot do its own job: %v", problems)
	}

	problems := requireStores(t.Context(), cfg, t.Logf)
	if !problems.Within("stores.main") || !problems.Within("spool_dir") {
		t.Errorf("the role or the spool passes for backups: %v", problems)
	}
}
