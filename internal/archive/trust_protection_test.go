package archive

import (
	"context"
	"io/fs"
	"strings"
	"testing"
	"time"

	"github.com/requorum/requorum/internal/etcdtest/cloud"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/catalog"
	"github.com/requorum/requorum/storage/s3"
)

func TestMissingLock(t *testing.T) {
	now, month := time.Now(), storage.LockRule{For: 30 * day}
	for name, c := range map[string]struct {
		facts lockFacts
		want  bool
	}{
		"ignored":            {lockFacts{rule: month, taken: now}, true},
		"locked":             {lockFacts{rule: month, taken: now, reported: month.At(now)}, false},
		"may not be read":    {lockFacts{rule: month, taken: now, err: storage.ErrDenied}, false},
		"has ended":          {lockFacts{rule: month, taken: now.Add(-31 * day)}, false},
		"was not configured": {lockFacts{taken: now.Add(time.Minute)}, false},
	} {
		got := c.facts.judge(now)
		if got.LacksLock != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// Changes are useless without their backup, so its lock must not end before theirs.
func TestUnextendedLock(t *testing.T) {
	f, mock := newFixture(t, time.Hour), cloud.Start(t, cloud.Options{Versioned: true})
	settings := inS3(mock.URL).(*s3.Config)
	settings.Lock = setting.Duration(30 * day)
	f.use(settings)
	v, base := f.Stores[0].Store.(*View), f.backup(2)
	base.Prefix, base.Stores = "snapshots/b2/", []string{"a"}
	_, err := mock.Put(t.Context(), base.ManifestKey(), strings.NewReader("{}"))
	f.must(err)
	f.must(v.Extend(t.Context(), base.Time, base.ManifestKey()))
	f.fillNames(3, 25) // the last two are of the next day

	expect := func(when string, now time.Time, want bool) {
		t.Helper()
		if _, got := v.FindUnextended(t.Context(), f.list(), []catalog.Snapshot{base}, now); got != want {
			t.Errorf("%s: unextended is %t", when, got)
		}
	}
	expect("on the day of the backup", f.time(23), false)
	expect("just after the first change of the next day", f.time(24).Add(time.Minute), false)
	expect("later on that day", f.time(26), true)
	expect("on a day without changes", f.time(50), false)
	f.must(v.Extend(t.Context(), f.time(26), base.ManifestKey()))
	expect("after the extension", f.time(26), false)
}

// lockedObjects is a bucket that reports these locks. Other objects are missing.
type lockedObjects struct {
	storage.Store
	storage.LockingBucket
	locks map[string]storage.Lock
}

func (lockedObjects) Rule() storage.LockRule { return storage.LockRule{For: day, Mode: "governance"} }

func (lockedObjects) Unversioned() string { return "" }

func (b lockedObjects) Lock(_ context.Context, key, _ string) (storage.Lock, error) {
	if l, exists := b.locks[key]; exists {
		return l, nil
	}
	return storage.Lock{}, fs.ErrNotExist
}

func TestEveryObjectNeedsItsLock(t *testing.T) {
	now := time.Now()
	b := catalog.NewSnapshot(catalog.NewID(catalog.KindLine), now, 1, true).In("main")
	keys := []string{b.ManifestKey(), b.DataKey(), b.FactsKey()}
	for _, unlocked := range keys {
		bucket := lockedObjects{locks: map[string]storage.Lock{}}
		for _, key := range keys {
			bucket.locks[key] = bucket.Rule().At(now)
		}
		v := NewView("main", bucket)
		lacksLock := func() bool { return v.ReadProtection(t.Context(), []catalog.Snapshot{b}, now).LacksLock }

		if bucket.locks[unlocked] = (storage.Lock{}); !lacksLock() {
			t.Errorf("%s has no lock, and the backup counts as locked", unlocked)
		}
		bucket.locks[unlocked] = bucket.Rule().At(now)
		if delete(bucket.locks, b.FactsKey()); lacksLock() {
			t.Errorf("%s has its lock again, and a backup without facts counts as unlocked", unlocked)
		}
	}
}
