package check_test

import (
	"crypto/tls"
	"slices"
	"strings"
	"testing"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"

	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/message"
)

// What real members tell, whole, with one of them down, and with an alarm.
func TestObserve(t *testing.T) {
	servers := etcdtest.StartCluster(t, etcdtest.Options{TLS: true})
	c, err := etcd.Dial(etcd.Options{Endpoints: servers.Endpoints(),
		TLS: servers.Certs.ClientTLS(servers.Certs.Client), DialTimeout: 3 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	names := func(o diagnosis.Survey) string {
		var all []string
		for _, p := range judge(o, check.Thresholds{Margin: 1, ClockSkew: time.Minute,
			CertificateWarning: time.Hour}) {
			all = append(all, string(p.Severity)+" "+string(p.Name))
		}
		return strings.Join(all, ", ")
	}
	// On a busy machine a member may be late, and an election under way: one look that is right is enough.
	eventually := func(what string, right func(o diagnosis.Survey) bool) {
		t.Helper()
		for deadline := time.Now().Add(3 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
			o, err := diagnosis.Observe(t.Context(), c, diagnosis.ReadDetails(t.Context(), c, time.Now()), time.Now())
			if err != nil {
				t.Fatal(err)
			}
			if right(o) {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%s: %q, %+v", what, names(o), o)
			}
		}
	}

	eventually("a whole cluster", func(o diagnosis.Survey) bool {
		margin, known := o.Margin()
		return o.Voters == 3 && o.Healthy == 3 && margin == 1 && known && o.Leader == servers.Leader(t).Name &&
			len(o.ClusterIDs) == 1 && o.Revision > 0 && o.RaftTerm > 0 &&
			!o.ClientCertificate.IsZero() && len(o.Members) == 3 && names(o) == "" && !slices.ContainsFunc(o.Members,
			func(m diagnosis.ObservedMember) bool {
				return !m.Healthy || !m.Answered || m.QuotaBytes == 0 || m.DBBytes == 0 || m.InUseBytes == 0 ||
					m.SkewSeconds == nil || m.Certificate.Before(time.Now())
			})
	})

	// Who trusts another authority learns nothing, and must not call the cluster down.
	stranger, err := etcd.Dial(etcd.Options{Endpoints: servers.Endpoints(),
		TLS: &tls.Config{MinVersion: tls.VersionTLS12}, DialTimeout: 3 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	hidden, err := diagnosis.Observe(t.Context(), stranger, diagnosis.Details{}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if worst := check.WorstSeverity(judge(hidden,
		check.Thresholds{})); hidden.Serving() != decide.QuorumUnknown || worst != message.UnknownSeverity {
		t.Errorf("with an untrusted certificate the cluster serves: %q, and is %q", hidden.Serving(), worst)
	}

	servers.RaiseAlarm(t, servers.Members[0], pb.AlarmType_NOSPACE)
	follower := servers.Followers(t)[0]
	follower.Kill(t)
	eventually("with one member down and an alarm", func(o diagnosis.Survey) bool {
		margin, _ := o.Margin()
		return o.Voters == 3 && o.Healthy == 2 && margin == 0 && o.Leader != "" && names(o) == "warning member_down, "+
			"warning quorum, critical no_space"
	})
	last := servers.Followers(t)[0]
	last.Kill(t)
	eventually("with two members down", func(o diagnosis.Survey) bool {
		var lost string
		for _, p := range judge(o, check.Thresholds{}) {
			if p.Name == check.ProblemQuorum {
				lost = p.What
			}
		}
		return o.Serving() == decide.QuorumNo && o.Electing() && strings.HasPrefix(lost,
			"quorum lost: etcd is stopped on ") && strings.Contains(lost, " and ")
	})
}

func judge(o diagnosis.Survey, t check.Thresholds) []message.Finding {
	return check.Round{Survey: o, Facts: o.Facts("dcs")}.Judge(t).Observed
}
