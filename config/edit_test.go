package config

import (
	"slices"
	"strings"
	"testing"
)

const editedFile = `# head
clusters:
    dcs:   # ours
        stores:   [main]

        # the way in
        endpoints: a:1,b:1
        members:
        - name: a   # first
          peer_url: http://a:2
          client_url: http://${A}:1
          data_dir: /data/a
          service: &unit {systemd: etcd}
        # second
        - name: b
          peer_url: http://b:2
          client_url: http://b:1
          data_dir: /data/b
          service: *unit

        # stays
        capture:    5s
stores:
    main: {file: {path: /backups}}
`

func parseEdited(t *testing.T, text string) *Config {
	t.Helper()
	c, err := parseChecked("f.yaml", []byte(text), func(string) (string, bool) { return "a", true })
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return c
}

func TestEditKeepsOtherLines(t *testing.T) {
	for _, lineBreak := range []string{"\n", "\r\n"} {
		file := strings.ReplaceAll(editedFile, "\n", lineBreak)
		was := parseEdited(t, file).Clusters["dcs"].Members
		now := slices.Clone(was)
		now[0].DataDir = "/srv/$a"
		now = append(now, Member{Name: "c", Host: "ssh://c", PeerURL: "http://c:2", ClientURL: "http://c:1",
			DataDir: "/data/c", Service: Service{StaticPod: "/etcd.yaml"}})
		e := NewEdit([]byte(file), "dcs")
		e.SetMembers(was, now)
		e.SetList("endpoints", []string{"http://a:1", "http://b:1"}, []string{"http://c:1"})
		e.AddAgent("patroni: {scope: pg, rest: ['http://a:8008']}")
		e.SetREST(0, []string{"http://a:8008"}, []string{"http://b:8008"})
		text, err := e.Text()
		if err != nil {
			t.Fatal(err)
		}
		got := parseEdited(t, string(text)).Clusters["dcs"]
		if !slices.Equal(got.Members, now) || !slices.Equal(got.Endpoints, []URL{"http://c:1"}) ||
			!slices.Equal(got.Agents[0].Patroni.REST, []URL{"http://b:8008"}) {
			t.Errorf("the values are wrong:\n%s", text)
		}
		for _, kept := range []string{"# head\nclusters:\n    dcs:   # ours\n        stores:   [main]\n", "# the way in\n",
			"# first\n", "# second\n", "http://${A}:1", "\n\n        # stays\n        capture:    5s\nstores:\n    main:"} {
			if strings.Count(string(text), strings.ReplaceAll(kept, "\n", lineBreak)) != 1 {
				t.Errorf("%q is not kept once:\n%s", kept, text)
			}
		}
	}
}

func TestEditRemovesAnchoredMember(t *testing.T) {
	was := parseEdited(t, editedFile).Clusters["dcs"].Members
	e := NewEdit([]byte(editedFile), "dcs")
	e.SetMembers(was, was[1:])
	text, _ := e.Text()
	if got := parseEdited(t, string(text)).Clusters["dcs"].Members; !slices.Equal(got, was[1:]) {
		t.Errorf("the members are %v", got)
	}
}

func TestEditChangesNoOtherCluster(t *testing.T) {
	for name, clusters := range map[string]string{
		"list":    "a: {stores: [s], endpoints: &e ['http://a:1']}\n  b: {stores: [s], endpoints: *e}",
		"block":   "a:\n    stores: [s]\n    endpoints: &e ['http://a:1']\n  b: {stores: [s], endpoints: *e}",
		"cluster": "a: &c\n    stores: [s]\n    endpoints: ['http://a:1']\n  b: *c",
	} {
		for edited, other := range map[string]string{"a": "b", "b": "a"} {
			e := NewEdit([]byte("clusters:\n  "+clusters+"\nstores: {s: {file: {path: /b}}} # kept"), edited)
			e.SetList("endpoints", []string{"http://a:1"}, []string{"http://new:1"})
			text, _ := e.Text()
			c := parseEdited(t, string(text))
			if c.Clusters[edited].Endpoints[0] != "http://new:1" || c.Clusters[other].Endpoints[0] != "http://a:1" ||
				!strings.Contains(string(text), "# kept") {
				t.Errorf("%s, edit of %s:\n%s", name, edited, text)
			}
		}
	}
}
