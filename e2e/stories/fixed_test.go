package stories

import (
	"fmt"
	"maps"
	"os"
	"time"
)

// A fixedStory is written out, because a seed would seldom draw it. It begins and ends like every other story.
type fixedStory struct {
	name       string
	members    int
	hasCapture bool
	needsRoot  bool // to give a machine its own host name
	do         func(*site)
}

func (s *story) isFixed() bool { return s.fixed.do != nil }

// fixedStories take the place of these seeds.
var fixedStories = map[int]fixedStory{
	// A doubt lasts until it is settled.
	30000: {name: "the newer of two stores returns", members: 1, do: func(s *site) {
		s.addStore()
		s.loseWithNewestStore()
	}},
	30001: {name: "the only store returns", members: 1, do: (*site).giveUpMissedWrites},
	30002: {name: "the store returns during a second outage", members: 1, do: func(s *site) {
		s.loseWithNewestStore()
		s.crash(s.Members...)
		s.toggleStore()
		s.run("restore", "dcs", "--yes")
	}},
	30003: {name: "keys that were put back are lost again", members: 1, do: func(s *site) {
		s.addStore()
		s.loseWithNewestStore()
		s.toggleStore()
		s.run("restore-keys", "dcs", "--all-keys", "--overwrite", "--at", s.ids['b'][1], "--yes")
		s.lose(s.Members...)
		s.run("repair", "dcs", "--yes")
	}},
	30004: {name: "an empty restart after files were deleted by age", members: 1, do: func(s *site) {
		s.write(2)
		s.run("backup", "dcs")
		s.deleteBefore(1)
		s.restartEmpty()
		s.run("repair", "dcs", "--yes")
	}},

	// "Loses nothing" needs a witness.
	30005: {name: "the disk is reverted to before the backup", members: 1, do: func(s *site) {
		revert := s.saveDisks()
		s.write(2)
		s.run("backup", "dcs")
		s.write(2)
		revert()
		s.run("restore", "dcs", "--yes")
	}},
	30006: {name: "a blank disk is all that is in sight", members: 3, do: func(s *site) {
		s.restartOneEmpty()
		s.toggleStore()
		s.run("restore", "dcs", "--yes")
	}},
	30007: {name: "a blank disk in a second outage", members: 3, do: func(s *site) {
		s.lose(s.Members...)
		s.run("restore", "dcs", "--yes")
		s.restartOneEmpty()
		s.run("restore", "dcs", "--yes")
	}},

	// Every readable copy is offered, and the least loss comes first.
	30008: {name: "only a raft log has the last writes", members: 3, do: func(s *site) {
		s.write(3)
		want := s.current().last().state
		s.crash(s.Members...)
		s.overwrite(databaseFile(s.Members[2].DataDir), 0, 2*os.Getpagesize())
		s.lose(s.Members[:2]...)
		s.boot(s.Members[:2]...)
		s.restoreByFirstOffer(want)
	}},
	30009: {name: "work continues after an intended deletion", members: 1, do: (*site).workAfterCleanUp},

	// A second writer is seen.
	30010: {name: "a clone writes more", members: 1, hasCapture: true, do: func(s *site) { s.loseAfterClone(1, 4) }},
	30011: {name: "a clone writes less", members: 1, hasCapture: true, do: func(s *site) { s.loseAfterClone(4, 1) }},
	30012: {name: "a clone only takes a backup", members: 1, needsRoot: true, do: func(s *site) {
		s.backUpClone()
		s.loseBesideClone()
	}},
	30013: {name: "the original takes a backup after its clone", members: 1, needsRoot: true, do: func(s *site) {
		s.backUpClone()
		s.write(2)
		s.run("backup", "dcs")
		s.loseBesideClone()
	}},
	30014: {name: "a successor meets the backup of a clone", members: 1, needsRoot: true, do: func(s *site) {
		s.run("backup", "dcs")
		want := s.current().last().state
		s.backUpClone()
		s.restoreOnSuccessor(1, want)
	}},
	30015: {name: "a successor follows a renamed machine", members: 1, needsRoot: true, do: func(s *site) {
		s.hostname = "renamed"
		s.write(2)
		s.run("backup", "dcs")
		s.compare(warnsOfRename, s.run("check", "dcs", "--wait", "0").Code != 0, "")
		s.restoreOnSuccessor(0, s.current().last().state)
	}},

	// OK is a promise.
	30016: {name: "deleted keys are put back", members: 1, do: func(s *site) {
		s.backUpDeletion(30)
		s.putJobsBack()
		s.settle("backup")
	}},
	30017: {name: "deleted keys are put back and captured", members: 1, hasCapture: true, do: func(s *site) {
		s.captureDuring(func() {
			s.backUpDeletion(30)
			s.putJobsBack()
		})
		s.compare(warnsOfPutBack, s.checkPromise().Code != 0, "")
	}},
	30018: {name: "most of a few keys are deleted", members: 1, do: func(s *site) {
		s.backUpDeletion(10)
		s.settle("runs acknowledge")
	}},
	30019: {name: "most of a few keys are deleted after the backup", members: 1, hasCapture: true, do: func(s *site) {
		s.captureDuring(func() { s.deletePrefix("/") })
		s.settle("runs acknowledge")
	}},

	tourOfOutages: {name: "a tour of outages", members: 1, do: (*site).tourOutages},
	tourOfDoubts:  {name: "a tour of doubts", members: 1, do: (*site).tourDoubts},
	tourOfMembers: {name: "a tour of members", members: 3, do: (*site).tourMembers},
	tourOfCapture: {name: "a tour of capture", members: 1, hasCapture: true, do: (*site).tourCapture},
}

// backUpDeletion takes a backup before and after the deletion of so many new keys.
func (s *site) backUpDeletion(keys int) {
	for i := range keys {
		s.put(fmt.Sprint("/jobs/", i))
	}
	s.run("backup", "dcs")
	s.deletePrefix("/jobs/")
	s.run("backup", "dcs")
}

// putJobsBack undoes the deletion of backUpDeletion, which is the last revision.
func (s *site) putJobsBack() {
	s.run("restore-keys", "dcs", "--prefix", "/jobs/", "--at", fmt.Sprint(s.current().last().revision-1), "--yes")
}

// restoreOnSuccessor replaces the machine by one with a new name, and takes the offer with an index.
func (s *site) restoreOnSuccessor(offer int, want state) {
	s.lose(s.Members...)
	s.hostname = "successor"

	offers := s.run("repair", "dcs", "--yes").offers()
	if s.compare(guessesMachine, len(offers) != 2, "") {
		return
	}
	s.run(offers[offer].args...)
	s.checkServes(want)
}

// giveUpMissedWrites follows the writes that a restore did not see, through the retention to their acknowledgement.
func (s *site) giveUpMissedWrites() {
	s.loseWithNewestStore()
	s.toggleStore()
	s.backUpAndCheck()

	missed := s.ids['b'][1]
	s.protected[missed] = true
	s.run("expire", "dcs", "--now", "--yes", "--accept-unusual")

	s.run("runs", "acknowledge", "dcs", "writes@"+missed)
	s.compare(keepsAcknowledged, s.run("check", "dcs", "--wait", "0").Code != 0, "")
}

// restartOneEmpty loses all disks, and starts one of several members.
func (s *site) restartOneEmpty() {
	m := s.Members[0]
	s.lose(s.Members...)
	s.boot(m)

	deadline := time.Now().Add(patience)
	for clusterOf(m.DataDir) == 0 {
		if time.Now().After(deadline) {
			s.t.Fatalf("%s has not founded a cluster within %s", m.Name, patience)
		}
		time.Sleep(20 * time.Millisecond)
	}
}

// restoreByFirstOffer checks invariant 6 where the story knows the best state that can be read.
func (s *site) restoreByFirstOffer(want state) {
	s.insist("restore", "dcs", "--yes")
	s.checkServes(want)
}

// checkServes checks that the cluster serves exactly this state.
func (s *site) checkServes(want state) {
	got := s.current().last().state
	s.compare(offersLoss, !s.serves() || !maps.Equal(got, want), "got  %s\nwant %s", got, want)
}

// workAfterCleanUp deletes most keys on purpose, and loses the disks after further writes.
func (s *site) workAfterCleanUp() {
	for i := range 30 {
		s.put(fmt.Sprint("/jobs/", i))
	}
	s.run("backup", "dcs")

	s.deletePrefix("/jobs/")
	deletion := fmt.Sprint("deletion@", s.current().last().revision)
	s.write(2)
	s.run("backup", "dcs")
	want := s.current().last().state
	s.run("runs", "acknowledge", "dcs", deletion)

	s.lose(s.Members...)
	if s.compare(stopsAtAcknowledged, !s.run("restore", "dcs", "--yes").done(), "") {
		return
	}
	s.checkServes(want)
}

// backUpClone lets a copy of the machine, with its own name and without capture, write and take a backup.
func (s *site) backUpClone() {
	s.unusual = true
	clone := s.bootClone()
	clone.hostname = "staging"
	clone.write(6)
	clone.run("backup", "dcs")
	clone.lose(clone.Members...)
}

// loseBesideClone stops etcd, and then loses its disk, while the store has the backups of two machines.
func (s *site) loseBesideClone() {
	want := s.current().last().state
	verdict := s.run("check", "dcs", "--wait", "0").output
	s.compare(missesClonedBackup, !verdict.hasProblem("two_writers") || verdict.hasProblem("went_back"), "")

	s.crash(s.Members...)
	s.run("repair", "dcs", "--yes")
	s.checkServes(want)

	s.lose(s.Members...)
	s.insist("repair", "dcs", "--yes")
	s.checkServes(want)
}

// loseAfterClone loses the disks while the store has the changes of two machines.
func (s *site) loseAfterClone(ownWrites, clonedWrites int) {
	s.runClone(ownWrites, clonedWrites)
	want := s.current().last().state
	s.compare(missesClonedChange, s.run("check", "dcs", "--wait", "0").Code != 2, "")

	s.lose(s.Members...)
	s.followAdvice()
	s.checkServes(want)
}
