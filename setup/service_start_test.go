package setup

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/message"
)

// showStatus makes systemctl a script that prints a status.
func showStatus(t *testing.T, status string) {
	dir := t.TempDir()
	writeWithMode(t, filepath.Join(dir, "systemctl"), "#!/bin/sh\necho '"+status+"'\n", 0o700)
	t.Setenv("PATH", dir)
}

func TestFailureOfServiceThatCannotBeAsked(t *testing.T) {
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()
	serve := config.Serve{Listen: server.Listener.Addr().String()}

	for status, ends := range map[string]bool{"": false, "backups fail: other": false, "backups fail: dcs": true} {
		showStatus(t, status)
		if got := askForFailure(t.Context(), serve, "dcs"); (got != "") != ends {
			t.Errorf("with the status %q, the failure is %q", status, got)
		}
	}
}

func TestFailuresThatEndTheWait(t *testing.T) {
	showStatus(t, "")
	for name, c := range map[string]struct {
		cluster, alert string
		severity       message.Severity
		ends           bool
	}{
		"no store answers":     {"", check.AlertStores, message.Critical, true},
		"one store of two":     {"", check.AlertStores, message.Warning, false},
		"its backup has ended": {"dcs", "snapshot_failed", message.Warning, true},
		"another cluster":      {"other", "snapshot_failed", message.Warning, false},
	} {
		t.Run(name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				alerts := []serviceAlert{}
				if asked := r.FormValue("cluster"); asked == "" || asked == c.cluster {
					alerts = append(alerts, serviceAlert{Cluster: c.cluster,
						Name: message.Code(c.alert), Severity: c.severity, What: "the cause"})
				}
				_ = json.NewEncoder(w).Encode(alerts)
			}))
			defer server.Close()

			got := askForFailure(t.Context(), config.Serve{Listen: server.Listener.Addr().String()}, "dcs")
			if (got == "the cause") != c.ends {
				t.Errorf("the failure is %q", got)
			}
		})
	}
}
