package health

import (
	"errors"
	"slices"
	"testing"
	"time"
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
		{away: time.Hour, isRestored: true, want: time.Second + doubtTime},
	} {
		began, k := time.Now(), NewTracker("dcs", Thresholds{})
		track(k, Observation{Time: began, ClusterIDs: []string{"a"}})
		var got time.Duration
		for since := time.Second; since < 5*time.Minute && got == 0; since += time.Second {
			o := Observation{Time: began.Add(since), ClusterIDs: []string{"b"}}
			k.Replace(o, func(string) (bool, error) {
				if since < tc.away {
					return false, errors.New("connection refused")
				}
				return tc.isRestored, nil
			})
			if slices.ContainsFunc(track(k, o), func(f Finding) bool { return f.Name == Rebuilt }) {
				got = since
			}
		}
		if got != tc.want {
			t.Errorf("%+v: the problem begins after %v", tc, got)
		}
	}
}
