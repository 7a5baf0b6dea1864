package setup

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest/schematest"
	"github.com/requorum/requorum/restore/hostapi"
)

func fileWithMembers() string {
	text := "stores: {s: {file: {path: /b}}}\nclusters:\n  dcs:\n    stores: [s]\n" +
		"    endpoints: [http://h1:1, http://h2:1, http://h3:1]\n" +
		"    agents:\n      - patroni: {scope: pg, rest: ['http://h1:8', 'http://h3:8', 'http://db:8']}\n    members:\n"
	for _, h := range []string{"h1", "h2", "h3"} {
		text += fmt.Sprintf("      - {name: %s, host: 'ssh://%[1]s', peer_url: 'http://%[1]s:2', client_url: "+
			"'http://%[1]s:1', data_dir: /etcd, service: {systemd: etcd.service}}\n", h)
	}
	return text
}

// surveyOf returns a healthy cluster on these hosts, in which all nodes of the file are registered.
func surveyOf(hosts ...string) survey {
	s := survey{answers: map[string]uint64{},
		scopes: []foundScope{{namespace: "/service", name: "pg",
			rest: []string{"http://h1:8", "http://h3:8", "http://db:8"}}}}
	for i, h := range hosts {
		m := etcd.Member{ID: uint64(i + 1), Name: h, PeerURLs: []string{"http://" + h + ":2"},
			ClientURLs: []string{"http://" + h + ":1"}}
		s.voters = append(s.voters, foundMember{Member: m, host: "ssh://" + h, flags: &hostapi.Flags{DataDir: "/etcd"},
			service: hostapi.Service{Systemd: "etcd"}})
		s.answers[m.ClientURLs[0]] = m.ID
	}
	return s
}

func TestUpdate(t *testing.T) {
	swapped := []string{"- member h3: http://h3:2", "+ member h4: http://h4:2, host ssh://h4, data_dir /etcd",
		"- endpoint: http://h3:1", "+ endpoint: http://h4:1"}
	unseen := func(s *survey) { s.voters[2].flags, s.voters[2].problem = nil, errors.New("no route") }
	for name, c := range map[string]struct {
		third          string
		change         func(*survey)
		forget         []string
		want           []string
		unknown, notes int
		err            string
	}{
		"nothing":             {third: "h3", change: func(*survey) {}},
		"swapped":             {third: "h4", change: func(*survey) {}, want: swapped},
		"new host is unseen":  {third: "h4", change: unseen, want: swapped, unknown: 1},
		"a member is stopped": {third: "h3", change: func(s *survey) { unseen(s); clear(s.answers) }, unknown: 1},
		"moved data dir": {third: "h3", change: func(s *survey) { s.voters[0].flags.DataDir = "/srv" },
			want: []string{"~ data_dir of h1: /srv, was /etcd"}},
		"never started": {third: "h4", change: func(s *survey) { s.voters[2].Name = "" }, err: "has never started"},
		"stopped nodes": {third: "h3", change: func(s *survey) { s.scopes = nil }, notes: 3},
		"forgotten node": {third: "h3", change: func(s *survey) { s.scopes[0].rest = s.scopes[0].rest[:2] },
			forget: []string{"http://db:8"}, want: []string{"- node of pg: http://db:8"}},
		"forgotten node runs": {third: "h3", change: func(*survey) {}, forget: []string{"http://db:8"}, err: "registered"},
		"swapped node": {third: "h4", change: func(s *survey) { s.scopes[0].rest[1] = "http://h4:8" },
			want: append(slices.Clone(swapped), "- node of pg: http://h3:8", "+ node of pg: http://h4:8")},
		"new scope": {third: "h3", want: []string{"+ Patroni scope /service/new: http://db:9"},
			change: func(s *survey) {
				s.scopes = append(s.scopes, foundScope{namespace: "/service", name: "new", rest: []string{"http://db:9"}})
			}},
	} {
		t.Run(name, func(t *testing.T) {
			s := surveyOf("h1", "h2", c.third)
			c.change(&s)
			compare := func(file []byte) (*Update, error) {
				cfg, err := config.Parse("f.yaml", file, os.LookupEnv)
				if err != nil {
					t.Fatalf("%v\n%s", err, file)
				}
				schematest.MustPass(file)
				o := updateOptions{Cluster: cfg.Clusters["dcs"], HasEndpoints: true, Forget: c.forget}
				return o.compare(file, s, func(a, b string) bool { return a == b })
			}
			u, err := compare([]byte(fileWithMembers()))
			if err != nil || c.err != "" {
				if err == nil || c.err == "" || !strings.Contains(err.Error(), c.err) {
					t.Fatalf("the error is %v, want %q", err, c.err)
				}
				return
			}
			if fmt.Sprint(u.Changes) != fmt.Sprint(c.want) || len(u.Unknown) != c.unknown || len(u.Notes) != c.notes {
				t.Errorf("got %v, unknown %q, notes %q\nwant %v", u.Changes, u.Unknown, u.Notes, c.want)
			}
			text, _ := u.Text()
			if again, err := compare(text); err != nil || len(again.Changes) > 0 {
				t.Errorf("the update is not complete: %v, %v", again, err)
			}
		})
	}
}

func TestStartCommandFollowsTheProgram(t *testing.T) {
	seen := foundMember{flags: &hostapi.Flags{DataDir: "/etcd"},
		service: hostapi.Service{Start: "cd /x && exec '/new one/etcd' --name a &"}}
	const released = "pgrep --ns $$ --nslist pid -U 0 -f -- etcd"
	for _, c := range []struct{ start, status, want string }{
		{"cd / && exec /old/etcd --name a --edited &", "", "cd / && exec '/new one/etcd' --name a --edited &"},
		{"cd / && exec /old/etcd --name a &", released, "cd / && exec '/new one/etcd' --name a &"},
		{"cd / && exec /old/etcd --name a &", "my-status", "cd / && exec /old/etcd --name a &"},
		{"cd / && exec /old/start.sh a &", "", "cd / && exec /old/start.sh a &"},
	} {
		m := config.Member{Service: config.Service{Start: c.start, Status: c.status}}
		if seen.setLayout(&m); m.Service.Start != c.want {
			t.Errorf("%s has become %s, want %s", c.start, m.Service.Start, c.want)
		}
	}
}

func TestNewHostHasTheLoginOfOthers(t *testing.T) {
	members := []config.Member{{Host: "local"}, {Host: "ssh://admin@h2:2222"}}
	if got := hostLike(members, []string{"https://[fd00::4]:2380"}); got != "ssh://admin@[fd00::4]:2222" {
		t.Errorf("the host is %s", got)
	}
}
