package stories

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/requorum/requorum/internal/etcdtest/command"
)

// hasLaterActions reports whether the story draws from laterActions. The other seeds keep their stories.
func (s *story) hasLaterActions() bool { return s.seed >= 20000 }

// laterActions are those whose harm shows only after a later step.
var laterActions = []action{
	{"a second store", func(s *site) int { return when(len(s.stores) == 1 && !s.storeMissing, 6) }, (*site).addStore},
	{"an outage while the store with the newest backup is away",
		func(s *site) int { return when(s.serves() && !s.storeMissing, 6) }, (*site).loseWithNewestStore},
	{"files are deleted by age", func(s *site) int { return when(len(s.backupStarts) > 1, 4) },
		func(s *site) { s.deleteBefore(1 + s.random.IntN(len(s.backupStarts)-1)) }},
	{"a clone of the machine runs for a while", func(s *site) int { return when(s.canBeCloned(), 15) },
		func(s *site) { s.runClone(1+s.random.IntN(3), 1+s.random.IntN(3)) }},
	{"backup and status", whileServing(6), (*site).backUpAndCheck},
}

// addStore configures a second store, and copies the backups there.
func (s *site) addStore() {
	s.configure(s.stores[0], "store-"+s.unique())
	s.run("copy", "dcs", "--to", s.stores[1])
}

// backUpToFirstStore takes a backup that the other stores miss.
func (s *site) backUpToFirstStore() {
	all := s.stores
	s.configure(all[0])
	s.run("backup", "dcs")
	s.configure(all...)
}

// loseWithNewestStore lets the operator restore an older state than the first store has.
func (s *site) loseWithNewestStore() {
	revert := s.saveDisks()
	s.put("/app/" + s.unique())
	s.write(s.random.IntN(3))
	s.backUpToFirstStore()

	s.toggleStore()
	if len(s.stores) > 1 {
		s.lose(s.Members...)
	} else {
		revert()
	}
	s.insist("restore", "dcs", "--yes")
}

// insist runs a command and, if it is refused, the first one that it offers.
func (s *site) insist(args ...string) {
	c := s.run(args...)
	offers := c.offers()
	if !c.done() && len(offers) > 0 {
		s.run(offers[0].args...)
	}
}

// backUpAndCheck asks for a verdict that no missing backup spoils.
func (s *site) backUpAndCheck() {
	s.run("backup", "dcs")
	s.run("check", "dcs", "--wait", "0")
}

// saveDisks takes a snapshot of the machines, and returns the function that stops them and reverts their disks to it.
func (s *site) saveDisks() (revert func()) {
	suffix := ".snapshot-" + s.unique()
	for _, m := range s.Members {
		s.copyDir(m.DataDir, m.Dir+suffix)
	}

	return func() {
		s.unusual = true
		s.lose(s.Members...)
		for _, m := range s.Members {
			s.copyDir(m.Dir+suffix, m.DataDir)
		}
	}
}

// copyDir copies a directory if it exists.
func (s *story) copyDir(from, to string) {
	if exists(from) {
		s.note("cp -a %s %s", from, to)
		command.Run(s.t, command.Options{}, "cp", "-a", "--sparse=always", from, to).Exits(s.t, 0)
	}
}

// deleteBefore deletes the files of the stores that are older than one of backupStarts, as find -mtime does.
func (s *site) deleteBefore(index int) {
	s.unusual = true
	for _, store := range filter(s.stores, func(name string) bool { return exists(filepath.Join(s.dir, name)) }) {
		s.note("find %s -type f ! -newer backup-%d -delete", store, index)

		s.must(filepath.Walk(filepath.Join(s.dir, store), func(path string, info fs.FileInfo, err error) error {
			if err != nil || info.IsDir() || info.ModTime().After(s.backupStarts[index]) {
				return err
			}
			return os.Remove(path)
		}))
	}
}

// cloneName is the name of the cloned site, with which each of its values begins.
const cloneName = "clone"

func (s state) isOfClone() bool {
	values := slices.Collect(maps.Values(s))
	return slices.ContainsFunc(values, func(v string) bool { return strings.HasPrefix(v, cloneName) })
}

// canBeCloned reports whether a copy of one machine has a quorum, and continues the captured changes.
func (s *site) canBeCloned() bool {
	isAlone := len(s.sites) == 1 && len(s.Members) == 1
	return isAlone && s.hasCapture() && s.serves() && !s.storeMissing && len(s.unfinished) == 0 && !s.isSurprising()
}

// runClone starts a copy of the machine, with its data dir, spool and stores. Both run serve, and take the given
// numbers of writes. Then the copy is switched off for good.
func (s *site) runClone(ownWrites, clonedWrites int) {
	s.unusual = true

	// The ledger tells the changes of the two apart by their values, and the end of a lease has no value.
	s.deletePrefix("/locks/")
	s.captureDuring(func() { s.write(1) })

	clone := s.bootClone()
	s.captureDuring(func() {
		s.note("first=$paused")
		clone.captureDuring(func() {
			s.write(ownWrites)
			clone.write(clonedWrites)
		})
		s.note("paused=$first")
	})
	clone.lose(clone.Members...)
}

// bootClone starts a copy of the machine, with its data dir, spool and stores.
func (s *site) bootClone() *site {
	clone := s.addSite(cloneName, 1)
	clone.lose(clone.Members...)
	s.copyDir(s.Members[0].DataDir, clone.Members[0].DataDir)
	s.copyDir(s.home+"/spool", clone.home+"/spool")
	clone.boot(clone.Members...)
	return clone
}

// captureDuring runs serve while clients write, and stops it when the first store has their last revision.
func (s *site) captureDuring(write func()) {
	c := s.startServe()
	write()

	s.note("sleep 2")
	s.await(c, func() bool {
		return len(glob(fmt.Sprintf("%s/%s/dcs/changes/*/%019d-*", s.dir, s.stores[0], s.current().last().revision))) > 0
	})
	s.stopServe(c, syscall.SIGTERM)
}
