package service

import (
	"testing"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// Each observation builds its offer anew, which is no change.
func TestSameOfferIsReportedOnce(t *testing.T) {
	var reported []Alert
	open := newOpenProblems(time.Now, func(a Alert) { reported = append(reported, a) })
	for _, verb := range []string{"check", "check", "restore"} {
		p := message.Finding{Name: "quorum"}
		p.Advise(message.Run(verb, "dcs"))
		open.set("dcs", watchSource, p)
	}
	if len(reported) != 2 || reported[1].Offer.String() != "requorum restore dcs" {
		t.Errorf("got %+v", reported)
	}
}

// The watcher and the stores can both report rebuilt, which is one metric and one notification.
func TestProblemOfTwoSourcesEndsWithTheLast(t *testing.T) {
	var last Alert
	open := newOpenProblems(time.Now, func(a Alert) { last = a })
	open.set("dcs", backupSource, message.Finding{Name: "rebuilt", What: "unconfirmed"})
	open.set("dcs", watchSource, message.Finding{Name: "rebuilt", What: "another id"})
	if open.set("dcs", watchSource); last.Over || last.What != "unconfirmed" {
		t.Errorf("with one source left, the last report is %+v", last)
	}
	if open.set("dcs", backupSource); !last.Over {
		t.Errorf("without a source, the last report is %+v", last)
	}
}
