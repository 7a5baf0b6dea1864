package hosts

import (
	"fmt"
	"slices"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

var twoGone = []string{"--gone", "h2", "--gone", "h3"}

// patroniIncidents are rows 7 to 10 with Patroni behind HAProxy.
var patroniIncidents = []incident{
	{row: 7, name: "all data lost with Patroni", primary: "h2", happen: (*scene).loseAllUnderPatroni,
		cause: "h1 has lost its data", check: "try: requorum repair dcs", alert: quorumAlert},
	{row: 8, name: "started empty with Patroni", primary: "h2", happen: (*scene).startEmptyUnderPatroni,
		cause: "empty", check: "FIRST: if the last primary is down", alert: emptyAlert, lines: 30},
	{row: 9, name: "two replicas gone with Patroni", primary: "h1", happen: (*scene).destroyReplicas, flags: twoGone,
		cause: "the quorum is lost", code: command.ExitPartly, alert: goneAlert},
	{row: 9, name: "start failed with Patroni", primary: "h1", prepare: (*scene).imitateDoubleStart,
		happen: (*scene).destroyReplicas, flags: twoGone, cause: "the quorum is lost", code: command.ExitPartly,
		alert: goneAlert},
	{row: 9, name: "primary gone with Patroni", primary: "h2", happen: (*scene).destroyPrimary, flags: twoGone,
		cause: "the quorum is lost", code: command.ExitPartly, alert: goneAlert},
	{row: 10, name: "no space with Patroni", primary: "h2", prepare: (*scene).lowerQuota, happen: (*scene).reachQuota,
		cause: "NOSPACE", check: "NOSPACE", alert: spaceAlert},
}

// awaitPage waits until the outage has reached the clients of the database, as it has when a person logs in.
func (s *scene) awaitPage() {
	until(s.t, "the primary to step down", func() bool { return s.db.primary(s.t) == nil })
}

func (s *scene) loseAllUnderPatroni() {
	s.loseAll()
	s.awaitPage()
}

// startEmptyUnderPatroni lets Patroni fill the empty etcd with its keys, and acknowledge rows under them.
func (s *scene) startEmptyUnderPatroni() {
	s.startEmpty()
	until(s.t, "Patroni to take the lock again", func() bool {
		found, err := s.etcd.Get(s.t.Context(), "/service/main/leader")
		return err == nil && found.Count == 1
	})
	s.db.awaitRows(s.t, 5)
}

func (s *scene) destroyReplicas() {
	s.destroyTwo()
	s.awaitPage()
}

// imitateDoubleStart leaves Patroni on the first host, from its next promotion on, as two starts at once leave it:
// PostgreSQL runs, and its state is "start failed".
func (s *scene) imitateDoubleStart() {
	const source = "/usr/lib/python3/dist-packages/patroni/postgresql/__init__.py"
	s.all[0].file(s.t, source, s.all[0].read(s.t, source)+`
def promote(self, *args, original=Postgresql.promote, **named):
    self.set_state('start failed')
    return original(self, *args, **named)
Postgresql.promote = promote
`, 0o644)
}

// destroyPrimary ends two machines while the third lags behind, so some rows are gone with them.
func (s *scene) destroyPrimary() {
	survivor := s.all[0]
	s.db.stopReplication(s.t, s.primary, survivor)
	s.db.awaitRows(s.t, 5)
	s.destroyTwo()
	s.awaitPage()
	var err error
	s.goneRows, err = s.db.missing(s.t, survivor, s.db.ledger(s.t))
	if s.must(err); len(s.goneRows) < 5 {
		s.t.Fatalf("h1 lacks only %d rows", len(s.goneRows))
	}
	s.primary = survivor
}

// auditRows checks after a repair that the client writes again, on the right primary, and that each node has all rows
// but those that were only on machines that are gone. repair must have named that loss. It returns the
// cells for the table.
func (s *scene) auditRows(repair command.Result) string {
	s.db.awaitRows(s.t, 5)
	primary := s.db.primary(s.t)
	if primary != s.primary {
		s.t.Fatalf("%s must lead: %s", s.primary.name, repair)
	}
	ledger := s.db.ledger(s.t)
	lost, err := s.db.missing(s.t, primary, ledger)
	if s.must(err); !slices.Equal(lost, s.goneRows) {
		s.t.Fatalf("the rows %v are lost, and only %v were gone with their machines: %s", lost, s.goneRows, repair)
	}
	if len(lost) > 0 && repair.Code == command.ExitAgents {
		repair.Exits(s.t, command.ExitAgents, "--gone gives up", "DATA LOSS SUSPECTED")
	} else if len(lost) > 0 {
		repair.Exits(s.t, command.ExitPartly, "--gone gives up", "a loss of rows is not excluded", "has all that")
	}
	s.db.awaitCopies(s.t, without(ledger, lost))
	return fmt.Sprintf("%d of %d | %.0f", len(lost), len(ledger), s.db.longestPause(s.t).Seconds())
}
