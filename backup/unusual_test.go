package backup_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/memory"
)

// refused checks that an expiry stops with a reason, marks and deletes nothing, and continues if that is accepted.
func (s *testStores) refused(t *testing.T, policy catalog.Policy, reason string) {
	t.Helper()
	before := fmt.Sprint(s.left(t, "main"), s.marks(t))
	if _, err := s.cautiously(t, policy); !errors.Is(err, backup.ErrUnusual) || !strings.Contains(err.Error(), reason) {
		t.Errorf("%v, want a refusal with %q", err, reason)
	}
	if after := fmt.Sprint(s.left(t, "main"), s.marks(t)); after != before {
		t.Errorf("the refusal changed %s to %s", before, after)
	}
	if _, err := s.cautiously(t, policy, func(o *backup.ExpireOptions) { o.AcceptUnusual = true }); err != nil {
		t.Errorf("accepted: %v", err)
	}
}

// An old configuration on a laptop gives up nearly all backups.
func TestExpireRefusesToGiveUpMostBackups(t *testing.T) {
	s := newTestStores(t, 9, memory.New(nil))
	s.refused(t, catalog.Policy{Last: 1}, "gives up more than half of the backups in store main")
}

// What is routine needs no answer: few backups, few of many, or many that were taken since the last expiry.
func TestExpireAsksNothingInOrdinaryCases(t *testing.T) {
	for name, test := range map[string]struct {
		backups int
		policy  catalog.Policy
	}{
		"few backups":  {5, catalog.Policy{Last: 1}},
		"half of them": {12, catalog.Policy{Last: 6}},
	} {
		s := newTestStores(t, test.backups, memory.New(nil))
		if _, err := s.cautiously(t, test.policy); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	s := newTestStores(t, 3, memory.New(nil))
	policy := catalog.Policy{Last: 3}
	if _, err := s.cautiously(t, policy); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		s.now = s.now.Add(time.Hour)
		s.add(t, s.now, int64(100+len(s.ids)))
	}
	if _, err := s.cautiously(t, policy); err != nil {
		t.Errorf("20 backups since the last expiry: %v", err)
	}
}

// A new user tries many backups, and the retention that init writes keeps one of each hour.
func TestFirstExpiryThinsOutAnHour(t *testing.T) {
	s := newTestStores(t, 0, memory.New(nil))
	for i := range 8 {
		s.add(t, s.now.Add(time.Duration(i-8)*time.Minute), int64(10+i))
	}
	if _, err := s.cautiously(t, catalog.Policy{Hourly: 48, Daily: 14, Weekly: 8, Minimum: 3}); err != nil {
		t.Errorf("eight backups in one hour: %v", err)
	}
	newTestStores(t, 9, memory.New(nil)).refused(t, catalog.Policy{Hourly: 2}, "gives up more than half")
}

func TestExpireRefusesImplausibleTimes(t *testing.T) {
	t.Run("a backup from the future", func(t *testing.T) {
		s := newTestStores(t, 5, memory.New(nil))
		s.add(t, s.now.Add(365*day), 100)
		s.refused(t, catalog.Policy{Last: 3}, "backup "+s.ids[5]+" has a date in the future")
		if err := backup.Protect(t.Context(), s.repo, s.snapshot(t, s.ids[5]), "test"); err != nil {
			t.Fatal(err)
		}
		if _, err := s.cautiously(t, catalog.Policy{Last: 3}); err != nil {
			t.Errorf("the backup is protected, and so out of the retention: %v", err)
		}
	})
	t.Run("a clock that differs from the store's", func(t *testing.T) {
		var ahead time.Duration
		s := newTestStores(t, 3, memory.New(func() time.Time { return time.Now().Add(ahead) }))
		ahead = 12 * time.Minute
		s.refused(t, catalog.Policy{Last: 1}, "the clock of store main is 10m ahead of this machine's")
		ahead = -365 * day
		s.refused(t, catalog.Policy{Last: 1}, "this machine's clock is 365d ahead of that of store main")
	})
}

// fail records failed verdicts as a verification at this moment does.
func (s *testStores) fail(t *testing.T, ids ...string) {
	t.Helper()
	for _, id := range ids {
		if err := s.repo.Mark(t.Context(), s.snapshot(t, id), false); err != nil {
			t.Fatal(err)
		}
	}
}

// A machine without threads marks all good backups as failed.
func TestExpireRefusesIfMostBackupsFailed(t *testing.T) {
	s := newTestStores(t, 8, memory.New(nil))
	s.fail(t, s.ids...)
	s.refused(t, catalog.Policy{Last: 3}, "most backups in store main failed their verification")
}

// One failure may be the machine's: a backup that the rules would keep otherwise is given up only after another failure
// on another day.
func TestExpireWaitsForASecondFailure(t *testing.T) {
	clock := time.Date(2026, 11, 22, 6, 0, 0, 0, time.UTC)
	now := func() time.Time { return clock }
	s := newTestStores(t, 6, memory.New(now))
	s.repo = s.openAt(t, now)
	policy := catalog.Policy{Last: 3}
	given := func() bool {
		t.Helper()
		if _, err := s.cautiously(t, policy); err != nil {
			t.Fatal(err)
		}
		return !s.snapshot(t, s.ids[5]).DeleteAt.IsZero()
	}
	s.fail(t, s.ids[5])
	if given() {
		t.Error("given up after one failure")
	}
	clock = clock.Add(time.Hour)
	s.fail(t, s.ids[5])
	if given() {
		t.Error("given up after two failures on one day")
	}
	clock = clock.Add(day)
	s.fail(t, s.ids[5])
	if !given() {
		t.Error("kept after failures on two days")
	}
}
