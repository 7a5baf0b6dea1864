package statefulset

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcd/fatal"
)

func TestFindLastEnd(t *testing.T) {
	for name, c := range map[string]struct {
		ended   string
		mayRead bool
		want    fatal.End
	}{
		"its log":  {`"exitCode": 2`, true, fatal.End{Line: "panic: wal: torn", Fault: fatal.Data}},
		"no right": {`"exitCode": 2`, false, fatal.End{Line: "container main of pod etcd-1 has ended with code 2"}},
		"memory": {`"exitCode": 137, "reason": "OOMKilled"`, false,
			fatal.End{Line: "the kernel has killed it for lack of memory", Fault: fatal.Machine}},
	} {
		pod := templateOf(t, "args: []")
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			switch {
			case !strings.HasSuffix(r.URL.Path, "/log"):
				fmt.Fprintf(w, `{"status": {"containerStatuses": [{"name": "main", "lastState": {"terminated": {%s}}}]}}`,
					c.ended)
			case c.mayRead && r.FormValue("previous") == "true" && r.FormValue("container") == "main":
				fmt.Fprintln(w, "panic: wal: torn")
			default:
				w.WriteHeader(http.StatusForbidden)
			}
		}))
		defer server.Close()
		var err error
		if pod.api, err = loginTo(t, server).Connect(); err != nil {
			t.Fatal(err)
		}
		if got := pod.findLastEnd(t.Context()); got == nil || *got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}
