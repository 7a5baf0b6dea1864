package repair

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/requorum/requorum/internal/decide"
	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

func TestRun(t *testing.T) {
	serving := []diagnosis.Member{{Name: "m1", Answer: diagnosis.Serves}}
	full := diagnosis.Facts{Members: serving, NoSpace: true}
	deleted := diagnosis.Facts{Members: serving, Deletion: &decide.Deletion{}}
	wiped := diagnosis.Member{Name: "m1", Answer: diagnosis.Closed, Machine: &decide.Machine{},
		Disk: diagnosis.Disk{State: diagnosis.NoData}}
	silent := diagnosis.Facts{Members: []diagnosis.Member{wiped, {Name: "m2"}},
		Hosts: diagnosis.Hosts{Access: diagnosis.HostsAsked}}
	for name, c := range map[string]struct {
		facts           diagnosis.Facts
		agrees, answers bool // the person, and a machine that is said to be gone
		want            string
	}{
		"a remedy that does not help is not repeated": {facts: full, want: "defrag[]"},
		"no keys are written without an answer":       {facts: deleted},
		"keys are written after it":                   {facts: deleted, agrees: true, want: "restore-keys[]"},
		"no machine is given up without an answer":    {facts: silent},
		"a machine is given up after it":              {facts: silent, agrees: true, want: "restore[m2]"},
		"a machine that answers is not given up":      {facts: silent, agrees: true, answers: true},
	} {
		applied := ""
		result, err := Loop{
			Gather: func(_ context.Context, known Known) (diagnosis.Diagnosis, error) {
				c.facts.Gone = known.Gone
				return diagnosis.Find(c.facts), nil
			},
			Show: func(diagnosis.Cause) {},
			Ask:  func(context.Context, string) (bool, error) { return c.agrees, nil },
			CheckGone: func(_ context.Context, gone []string) error {
				if c.answers && len(gone) > 0 {
					return errors.New("it answers")
				}
				return nil
			},
			Apply: func(_ context.Context, cause diagnosis.Cause, _ Known) (map[string]string, error) {
				applied += fmt.Sprint(cause.Remedy.Action, cause.Remedy.Gone)
				return map[string]string{}, nil
			},
		}.Run(t.Context())
		if applied != c.want || (err != nil) != c.answers || len(result.Causes) != 1 {
			t.Errorf("%s: applied %q, want %q; %+v, %v", name, applied, c.want, result, err)
		}
	}
}

func TestStoreReturnsDuringQuestion(t *testing.T) {
	facts := diagnosis.Facts{Members: []diagnosis.Member{{Name: "m1", Answer: diagnosis.Serves}},
		Deletion: &decide.Deletion{}}
	facts.Stores.Unseen = []string{"store main does not answer"}
	result, err := Loop{
		Gather: func(context.Context, Known) (diagnosis.Diagnosis, error) { return diagnosis.Find(facts), nil },
		Show:   func(diagnosis.Cause) {},
		Ask: func(context.Context, string) (bool, error) {
			facts.Stores.Unseen = nil
			return true, nil
		},
		CheckGone: func(context.Context, []string) error { return nil },
		Apply: func(context.Context, diagnosis.Cause, Known) (map[string]string, error) {
			facts.Deletion = nil
			return map[string]string{}, nil
		},
	}.Run(t.Context())
	if err != nil || len(result.Applied) != 1 || len(result.Uncompared) > 0 {
		t.Errorf("the remedy has had the store: %+v, %v", result, err)
	}
}

// With --from, the remedy that is shown is the one that is applied, and the one that is offered if its cause is left.
func TestShownRemedyIsApplied(t *testing.T) {
	serving := []diagnosis.Member{{Name: "m1", Answer: diagnosis.Serves}}
	wiped := []diagnosis.Member{{Name: "m2"},
		{Name: "m1", Answer: diagnosis.Closed, Machine: &decide.Machine{}, Disk: diagnosis.Disk{State: diagnosis.NoData}}}
	wentBack := &diagnosis.WentBack{
		Restore: message.Run("restore", "dcs").With(message.At("b1"), message.Flag{Name: "--replace-healthy", Value: "dcs"})}

	for name, c := range map[string]struct {
		facts diagnosis.Facts
		want  string
	}{
		"the source replaces the newest one": {diagnosis.Facts{Members: wiped, Gone: []string{"m2"}},
			"restore dcs --from file:old.db --gone m2"},
		"the source replaces a proposed backup": {diagnosis.Facts{Members: serving, WentBack: wentBack},
			"restore dcs --from file:old.db --replace-healthy dcs"},
		"an unfinished run keeps its source": {
			diagnosis.Facts{Members: wiped, Gone: []string{"m2"}, Unfinished: &decide.OpenRun{Action: decide.Restore}},
			"restore dcs --gone m2"},
		"only a restore takes the source": {diagnosis.Facts{Members: serving, Deletion: &decide.Deletion{Ref: "b1"}},
			"restore-keys dcs --all-keys --at b1"},
	} {
		c.facts.Cluster, c.facts.Hosts.Access = "dcs", diagnosis.HostsAsked
		var shown, applied diagnosis.Remedy
		result, err := Loop{
			Source:    diagnosis.Source{From: "file:old.db"},
			Gone:      c.facts.Gone,
			Gather:    func(context.Context, Known) (diagnosis.Diagnosis, error) { return diagnosis.Find(c.facts), nil },
			Show:      func(cause diagnosis.Cause) { shown = *cause.Remedy },
			Ask:       func(context.Context, string) (bool, error) { return true, nil },
			CheckGone: func(context.Context, []string) error { return nil },
			Apply: func(_ context.Context, cause diagnosis.Cause, _ Known) (map[string]string, error) {
				applied = *cause.Remedy
				return map[string]string{}, nil
			},
		}.Run(t.Context())
		if err != nil || applied.Command().String() != "requorum "+c.want {
			t.Fatalf("%s: applied %s, want %s; %v", name, applied.Command(), c.want, err)
		}

		left := *result.Causes[0].Remedy
		if !reflect.DeepEqual(shown, applied) || !reflect.DeepEqual(shown, left) {
			t.Errorf("%s: shown %+v, applied %+v, left %+v", name, shown, applied, left)
		}
	}
}
