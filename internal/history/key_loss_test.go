package history

import "testing"

func TestASingleKeyIsNoLargeLoss(t *testing.T) {
	one, two := Backup{Keys: 6, LeasedKeys: 5}, Backup{Keys: 7, LeasedKeys: 5}
	onlyLeased := Backup{Keys: 5, LeasedKeys: 5}
	if one.LosesMostKeys(onlyLeased) || !one.LossUntil(onlyLeased).IsMost() {
		t.Error("the loss of one key beside leased ones counts only for retention")
	}
	if !one.LosesMostKeys(Backup{}) || !two.LosesMostKeys(onlyLeased) {
		t.Error("the loss of all keys, or of two, is large")
	}
}

func TestGradesOfAKeyLoss(t *testing.T) {
	for _, c := range []struct {
		before, after  int64
		isMass, isMost bool
	}{
		{0, 0, false, false}, {100, 200, false, false}, {100, 76, false, false}, {100, 75, true, false},
		{100, 50, true, false}, {100, 49, true, true}, {19, 0, false, true}, {20, 0, true, true},
	} {
		if loss := LossOfKeys(c.before, c.after); loss.IsMass() != c.isMass || loss.IsMost() != c.isMost {
			t.Errorf("from %d to %d keys: mass %v, most %v", c.before, c.after, loss.IsMass(), loss.IsMost())
		}
	}
}
