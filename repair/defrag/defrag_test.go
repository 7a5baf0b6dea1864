package defrag

import (
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/etcd"
)

func TestRefusals(t *testing.T) {
	plenty, little := new(int64(4<<30)), new(int64(1<<30))
	for _, c := range []struct {
		version string
		free    *int64
		accept  bool
		plan    Report
		want    string
	}{
		{"3.4.3", plenty, false, Report{}, "corrupt"},
		{"3.4.4", plenty, false, Report{}, "<nil>"},
		{"3.5.5", plenty, false, Report{}, "twice"},
		{"3.5.5", plenty, true, Report{}, "<nil>"},
		{"3.5.16", nil, false, Report{}, "free space is unknown"},
		{"3.5.17", nil, false, Report{}, "<nil>"},
		{"3.6.0", little, true, Report{}, "make room"},
		{"3.6.0", little, false, Report{Live: &dbfile.LiveSize{}}, "<nil>"},
		{"3.6.0", little, false, Report{Live: &dbfile.LiveSize{}, Compacted: &Limit{Deletion: "deletion@9"}}, "make room"},
		{"3.6.0", plenty, true, Report{NoSpace: true, Live: &dbfile.LiveSize{Bytes: 1 << 30}}, "--quota-backend-bytes"},
	} {
		c.plan.Members = []Member{{Version: c.version, Free: c.free, InUse: 1 << 30, Quota: 1 << 30}}
		if got := fmt.Sprint(options{AcceptRisk: c.accept}.refuse(c.plan)); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestWarningsOfDefects(t *testing.T) {
	for versions, want := range map[string]string{ // the updates that the warnings advise
		"3.4.37 3.4.38": "3.4.38 3.5.37", "3.5.23 3.5.22": "3.5.23 3.5.37", "3.6.4 3.6.4": "3.6.5 3.6.18",
		"3.6.4": "3.6.18", "3.4.38 3.5.23 3.6.5 3.7.0": "3.5.37", "3.4.45": "3.5.37", "3.5.36": "3.5.37",
		"3.6.18 3.6.17": "3.6.18", "3.7.4": "3.7.5", "3.5.37 3.6.18 3.7.5 3.8.0": "",
	} {
		var r Report
		for version := range strings.FieldsSeq(versions) {
			r.Members = append(r.Members, Member{Version: version})
		}
		r.warnOfDefects()
		var updates []string
		for _, warning := range r.Warnings {
			_, update, _ := strings.Cut(warning, ": update to ")
			updates = append(updates, update)
		}
		if strings.Join(updates, " ") != want {
			t.Errorf("%s: the warnings are %q", versions, r.Warnings)
		}
	}
}

func TestPause(t *testing.T) {
	for _, c := range []struct {
		serving, voters int
		want            bool
	}{{1, 1, true}, {2, 2, true}, {2, 3, true}, {3, 3, false}, {3, 5, true}, {4, 5, false}} {
		var r Report
		if r.addOthers(make([]etcd.Member, c.voters), make([]etcd.MemberStatus, c.serving)); r.Pauses != c.want {
			t.Errorf("%+v: got %v", c, r.Pauses)
		}
	}
}
