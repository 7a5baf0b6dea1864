package diagnosis_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/model"
	"github.com/requorum/requorum/internal/history/diagnosis"
)

// states returns all states of one and three voters, and some of five.
func states() []model.State {
	all := slices.Concat(model.Enumerate(1, model.AllValues), model.Enumerate(3, model.AllValues))
	random := rand.New(rand.NewPCG(1, 5))
	for range etcdtest.Rounds(20_000) {
		all = append(all, model.Draw(random, 5, model.AllValues))
	}
	return all
}

// In every state, a repair keeps the invariants of package model, also if its first remedy fails.
func TestEveryState(t *testing.T) {
	all, failed := states(), 0
	for _, s := range all {
		for _, failsOnce := range []bool{false, true} {
			play := &model.Play{World: model.New(s), FailsOnce: failsOnce}
			if play.Finish(t.Context()); len(play.Violations) == 0 {
				continue
			}
			if failed++; failed <= 10 {
				t.Errorf("%s:\n%s", s, play.Describe())
			}
			break
		}
	}
	t.Logf("%d states, %d with a violation", len(all), failed)
}

// The model must notice if a rule of DESIGN.md is taken out. Each case removes the facts on which one rule rests.
func TestModelNeedsEachRule(t *testing.T) {
	each := func(change func(*diagnosis.Member)) func(*diagnosis.Facts) {
		return func(f *diagnosis.Facts) {
			for i := range f.Members {
				change(&f.Members[i])
			}
		}
	}
	for rule, distort := range map[string]func(*diagnosis.Facts){
		"unseen is a value": func(f *diagnosis.Facts) { f.Stores.Unseen = nil },
		"an empty member is no witness": each(func(m *diagnosis.Member) {
			if m.Disk.State == diagnosis.Read && m.Disk.Log.Since == 0 {
				m.Disk.Revision = 2
			}
		}),
		"a blocked or damaged member has its data": each(func(m *diagnosis.Member) {
			if m.Disk.IsDamaged() || m.Machine != nil && *m.Machine.Free == 0 {
				m.Disk = diagnosis.Disk{State: diagnosis.NoData}
			}
		}),
		"raft logs decide": each(func(m *diagnosis.Member) {
			m.Disk.Log.ChangeSum, m.Disk.Log.SettledSum = 0, 0
			for index := range m.Disk.Entries {
				m.Disk.Entries[index] = diagnosis.Entry{}
			}
		}),
		"recorded restores decide": func(f *diagnosis.Facts) { f.Stores.Superseded, f.Stores.Latest = nil, nil },
		"a refusal is a cause":     each(func(m *diagnosis.Member) { m.Failure = nil }),
	} {
		isNoticed := slices.ContainsFunc(model.Enumerate(3, model.Values), func(s model.State) bool {
			play := &model.Play{World: model.New(s), Distort: distort}
			play.Finish(t.Context())
			return len(play.Violations) > 0
		})
		if !isNoticed {
			t.Errorf("the model passes without the rule that %s", rule)
		}
	}
}
