package salvage

import (
	"errors"
	"testing"

	"github.com/requorum/requorum/internal/etcd/dbfile"
)

func TestJudge(t *testing.T) {
	type rows = dbfile.Agreement
	backup := rows{Same: 9, NewestSame: 10, First: 2, Last: 10}
	for name, c := range map[string]struct {
		backup, result rows
		want           error
	}{
		"both are confirmed":      {backup, rows{Same: 15, NewestSame: 18, First: 2}, nil},
		"the log alone":           {rows{}, rows{Same: 15, NewestSame: 18, First: 2}, nil},
		"all was written since":   {rows{Last: 10}, rows{Same: 5, NewestSame: 18, First: 12}, nil},
		"one row differs":         {backup, rows{Same: 15, Different: 1, NewestSame: 18}, errContradicted},
		"the log ends too early":  {backup, rows{Same: 15, Later: 1, NewestSame: 18}, errContradicted},
		"nothing is readable":     {rows{}, rows{First: 2}, ErrUnproven},
		"only the log's rows":     {rows{Last: 10}, rows{Same: 5, NewestSame: 18, First: 2}, ErrUnproven},
		"only a common beginning": {rows{Same: 3, NewestSame: 4, Last: 10}, rows{Same: 3, NewestSame: 4}, ErrUnproven},
	} {
		if got := judge(c.backup, c.result); !errors.Is(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
