package setup

import (
	"context"
	"strings"
	"testing"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/local"
)

func TestListeningURL(t *testing.T) {
	for _, c := range []struct{ advertised, listening, want string }{
		{"http://localhost:2379", "http://192.0.2.1:2379", "http://192.0.2.1:2379"},
		{"https://127.0.1.1:2379", "https://127.0.0.1:2379,https://192.0.2.1:2379", "https://192.0.2.1:2379"},
		{"http://127.0.1.1:2379", "unix://socket,http://127.0.0.1:2379", "http://127.0.0.1:2379"},
		{"http://localhost:2379", "http://127.0.0.1:2379,http://192.0.2.1:2379", ""},
		{"http://127.0.1.1:2379", "http://0.0.0.0:2379", ""},
		{"http://192.0.2.9:2379", "http://192.0.2.1:2379", ""}, // it may be forwarded
	} {
		s := local.Server{Flags: &hostapi.Flags{AdvertiseClient: []string{c.advertised},
			ListenClient: strings.Split(c.listening, ",")}}
		if got := findListeningURL(t.Context(), s); got != c.want {
			t.Errorf("advertising %s, listening on %s: got %q, want %q", c.advertised, c.listening, got, c.want)
		}
	}
}

// The data of a stopped member has only the advertised URL.
func TestMemberGetsTheListeningURL(t *testing.T) {
	const advertised, listening = "http://localhost:2379", "http://192.0.2.1:2379"
	s := local.Server{Flags: &hostapi.Flags{DataDir: "/data", AdvertiseClient: []string{advertised},
		ListenClient: []string{listening}}}
	here, err := findLocalServers(t.Context(), func(context.Context) ([]local.Server, error) {
		return []local.Server{s}, nil
	})
	if err != nil {
		t.Fatal(err)
	}

	m := foundMember{}
	m.ClientURLs = []string{advertised}
	if here.around(nil).assignTo(&m, s); m.clientURL() != listening {
		t.Errorf("the member gets the URL %s", m.clientURL())
	}
}
