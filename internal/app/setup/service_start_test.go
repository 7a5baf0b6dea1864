package setup

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/requorum/requorum/internal/app/config"
	"github.com/requorum/requorum/internal/monitor/daemon"
	"github.com/requorum/requorum/internal/text/problem"
)

func TestFailuresThatEndTheWait(t *testing.T) {
	for name, c := range map[string]struct {
		cluster, alert string
		severity       problem.Severity
		ends           bool
	}{
		"no store answers":     {"", daemon.Stores, problem.Critical, true},
		"one store of two":     {"", daemon.Stores, problem.Warning, false},
		"its backup has ended": {"dcs", "snapshot_failed", problem.Warning, true},
		"another cluster":      {"other", "snapshot_failed", problem.Warning, false},
	} {
		t.Run(name, func(t *testing.T) {
			service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				alerts := []daemon.Alert{}
				if asked := r.FormValue("cluster"); asked == "" || asked == c.cluster {
					alerts = append(alerts, daemon.Alert{Cluster: c.cluster,
						Problem: problem.Problem{Name: c.alert, Severity: c.severity, What: "the cause"}})
				}
				_ = json.NewEncoder(w).Encode(alerts)
			}))
			defer service.Close()

			got := askForFailure(t.Context(), config.Serve{Listen: service.Listener.Addr().String()}, "dcs")
			if (got == "the cause") != c.ends {
				t.Errorf("the failure is %q", got)
			}
		})
	}
}
