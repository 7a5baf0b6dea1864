package service

import (
	"errors"
	"fmt"
	"testing"

	"github.com/requorum/requorum/backup/capture"
	"github.com/requorum/requorum/check"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

func newShownRunner() *clusterRunner {
	s := newService(serviceOptions{Classify: classify, AtOnce: 1})
	cr := &clusterRunner{name: "dcs", service: s}
	s.runners = map[string]*clusterRunner{"dcs": cr}
	return cr
}

// After a repair, the alert of the outage waits for further observations. The page does not.
func TestPageHasNoAlertThatTheMembersContradict(t *testing.T) {
	lost := message.Finding{Name: check.ProblemQuorum, Severity: message.Critical, What: "etcd is stopped"}
	atRisk := message.Finding{Name: check.ProblemQuorum, Severity: message.Warning, What: "no more may fail"}
	open := []message.Finding{lost, {Name: check.ProblemWentBack, Severity: message.Critical}}
	cr := newShownRunner()
	for want, present := range map[string][]message.Finding{
		"[critical quorum critical went_back]": {lost},
		"[warning quorum critical went_back]":  {atRisk},
		"[critical went_back]":                 nil,
	} {
		cr.accept(Observation{Problems: open, Present: findOutdated(open, present)})
		var shown []string
		for _, a := range cr.service.shownAlerts() {
			shown = append(shown, string(a.Severity), string(a.Name))
		}
		if fmt.Sprint(shown) != want || len(cr.service.problems.list("dcs")) != len(open) {
			t.Errorf("the page has %s, want %s; the alerts are %v", shown, want, cr.service.problems.list("dcs"))
		}
	}
}

func TestStoreThatCaptureCannotReachDoesNotAnswer(t *testing.T) {
	cr := newShownRunner()
	cr.state.Stored = &Stored{StoreErr: map[string]error{"main": nil, "offsite": nil}}
	cr.noteUnreachable([]capture.StoreStatus{{Name: "main", Obstacle: fmt.Errorf("put: %w", storage.ErrUnreachable)},
		{Name: "offsite", Obstacle: errors.New("the changes wait for their first backup")}})
	if stores := cr.service.states()[0].Stores; stores[0].OK || !stores[1].OK {
		t.Errorf("the page has %+v", stores)
	}
}
