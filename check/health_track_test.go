package check

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// A new cluster id is a problem unless a restore has made it. A store that does not answer delays this judgement.
func TestNewClusterIDWhileAStoreIsAway(t *testing.T) {
	for _, tc := range []struct {
		away       time.Duration
		isRestored bool
		want       time.Duration // until the problem; 0: never
	}{
		{away: time.Minute, isRestored: true},
		{away: time.Minute, want: time.Minute},
		{away: time.Hour, isRestored: true, want: time.Second + originTimeout},
	} {
		began, k := time.Now(), NewTracker("dcs", Thresholds{})
		track(k, diagnosis.Survey{Time: began, ClusterIDs: []string{"a"}})
		var got time.Duration
		for since := time.Second; since < 5*time.Minute && got == 0; since += time.Second {
			o := diagnosis.Survey{Time: began.Add(since), ClusterIDs: []string{"b"}}
			k.Replace(o, func(string) (bool, error) {
				if since < tc.away {
					return false, errors.New("connection refused")
				}
				return tc.isRestored, nil
			})
			if slices.ContainsFunc(track(k, o), func(f message.Finding) bool { return f.Name == ProblemRebuilt }) {
				got = since
			}
		}
		if got != tc.want {
			t.Errorf("%+v: the problem begins after %v", tc, got)
		}
	}
}

func TestProblemFadesBeforeItEnds(t *testing.T) {
	k, lost := NewTracker("dcs", usual), down(0, 1, 2)
	for range usual.Streak {
		track(k, three(lost))
	}
	for i, step := range []struct {
		change func(*diagnosis.Survey)
		fades  bool
	}{{lost, false}, {nil, true}, {lost, false}, {down(0), true}} {
		found := track(k, three(step.change))
		if quorum := found[len(found)-1]; quorum.Name != ProblemQuorum || quorum.Fading != step.fades {
			t.Errorf("step %d: %+v", i, quorum)
		}
	}
}

func TestRestoreEndsRebuilt(t *testing.T) {
	k := NewTracker("dcs", Thresholds{})
	for _, id := range []string{"first", "empty", "restored"} {
		o := three(func(o *diagnosis.Survey) { o.ClusterIDs = []string{id} })
		k.Replace(o, func(id string) (bool, error) { return id == "restored", nil })
		if found := track(k, o); (len(found) > 0) != (id == "empty") || k.Undecided(ProblemRebuilt) == (id == "restored") {
			t.Errorf("%s: %q, undecided %t", id, said(found), k.Undecided(ProblemRebuilt))
		}
	}
}

func TestRestoreThatIsRecordedLateEndsRebuilt(t *testing.T) {
	for name, tc := range map[string]struct {
		change func(*diagnosis.Survey)
		ends   bool
	}{
		"a new id":         {change: func(o *diagnosis.Survey) { o.ClusterIDs = []string{"restored"} }, ends: true},
		"a lower revision": {change: func(o *diagnosis.Survey) { o.Revision = 1 }},
	} {
		began, k := time.Now(), NewTracker("dcs", Thresholds{})
		track(k, three(func(o *diagnosis.Survey) { o.Time, o.Revision = began, 100 }))

		asked, last := 0, int64(100)
		isOpenAfter := func(since time.Duration, isRecorded bool) bool {
			o := three(func(o *diagnosis.Survey) { o.Time, o.Revision = began.Add(since), 100 })
			tc.change(&o)
			k.Replace(o, func(string) (bool, error) {
				asked++
				return isRecorded, nil
			})
			r := roundOf(o)
			if o.Revision < last {
				r.FellFrom = last
			}
			last = o.Revision
			return slices.ContainsFunc(k.Add(r), func(f message.Finding) bool { return f.Name == ProblemRebuilt })
		}

		isOpenAfter(time.Second, false)
		if !isOpenAfter(2*time.Second, false) || asked > 1 {
			t.Errorf("%s: the problem is not open, or the stores were asked %d times", name, asked)
		}
		if isOpen := isOpenAfter(time.Second+askAgainTime, true); isOpen == tc.ends {
			t.Errorf("%s: after the record of a restore, open: %t", name, isOpen)
		}
	}
}

func TestQuotaWarningNamesSizes(t *testing.T) {
	found := judged(three(func(o *diagnosis.Survey) { o.Members[0].QuotaBytes = 1 << 30 }), usual)
	if len(found) != 1 || !contains(found[0].Advice, "requorum show dcs --sizes") {
		t.Errorf("%+v", found)
	}
}

func TestProblemIsPendingUntilItIsRaised(t *testing.T) {
	k := NewTracker("dcs", usual)
	for i := range usual.Streak {
		track(k, three(down(0, 1, 2)))
		if isPending := slices.Contains(k.Pending(), ProblemQuorum); isPending != (i+1 < usual.Streak) {
			t.Errorf("after %d observations, %v are pending", i+1, k.Pending())
		}
	}
}
