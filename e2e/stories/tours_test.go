package stories

import (
	"syscall"
	"time"
)

// The tours are fixed stories that reach the comparisons which random stories reach only by chance. A long run always
// plays them.
const (
	tourOfOutages = 30020 + iota
	tourOfDoubts
	tourOfMembers
	tourOfCapture
)

var tours = []int{tourOfOutages, tourOfDoubts, tourOfMembers, tourOfCapture}

// lastBackup returns the id of the newest backup.
func (s *site) lastBackup() string { return s.ids['b'][len(s.ids['b'])-1] }

// tourOutages restores from a disk and over a serving cluster, rolls back, and puts a key back.
func (s *site) tourOutages() {
	s.put("/app/kept")
	s.crash(s.Members...)
	s.run("restore", "dcs", "--yes")
	s.run("rollback", "dcs", "--yes")

	s.run("backup", "dcs")
	kept := s.lastBackup()
	s.run("keep", "dcs", kept)
	s.put("/app/kept")
	s.run("restore-keys", "dcs", "--yes", "--prefix", "")
	s.undo(s.run("restore-keys", "dcs", "--yes", "--key", "/app/kept", "--at", kept, "--overwrite"))

	s.put("/app/undone")
	s.run("restore", "dcs", "--yes")
	s.run("restore", "dcs", "--yes", "--replace-healthy", "dcs", "--at", kept)
	s.run("runs", "prune", "dcs")
	s.run("expire", "dcs", "--now", "--yes", "--accept-unusual")
}

// tourDoubts has a cluster that returns during a question, an empty restart, a mass deletion and a second cluster.
func (s *site) tourDoubts() {
	s.crash(s.Members...)
	s.disturb(&call{args: words("restore dcs --yes"), pause: "question"}, func() { s.boot(s.Members...) })

	s.restartEmpty()
	s.run("restore", "dcs", "--yes", "--replace-healthy", "dcs")
	s.restartEmpty()
	s.followAdvice()

	s.backUpDeletion(10)
	s.lose(s.Members...)
	refused := s.run("restore", "dcs", "--yes")
	if offers := s.trueOffers(refused); len(offers) > 0 {
		s.follow(refused, offers[0])
	}

	staging := s.addSite("staging", 1)
	staging.write(4)
	staging.run("backup", "dcs")
	s.crash(s.Members...)
	s.run("restore", "dcs", "--yes")
}

// tourMembers replaces a lost member, and repairs one that has missed a write.
func (s *site) tourMembers() {
	lost := s.Members[2]
	s.lose(lost)
	s.run("replace-member", "dcs", lost.Name, "--yes")

	s.diverge()
	s.run("check", "dcs", "--wait", "0")
	s.run("repair", "dcs", "--yes")
}

// tourCapture copies captured changes to a second store.
func (s *site) tourCapture() {
	c := s.startServe()
	isCaptured := func() bool { return len(s.captured()) > 0 }
	for deadline := time.Now().Add(patience); !isCaptured() && !c.hasEnded() && time.Now().Before(deadline); {
		s.write(1) // an earlier write can be in the backup with which the capture begins
		s.note("sleep 2")
		s.await(c, isCaptured)
	}
	s.stopServe(c, syscall.SIGTERM)
	s.addStore()
}
