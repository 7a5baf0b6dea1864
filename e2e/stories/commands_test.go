package stories

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// commands are what the operator does.
var commands = []action{
	{"backup", func(s *site) int { return when(s.serves(), 6) + when(s.isSurprising(), 20) }, func(s *site) {
		s.operate("backup", "dcs")
	}},
	{"restore", func(s *site) int { return 5 + when(!s.serves(), 20) }, (*site).restore},
	{"rollback", func(s *site) int { return when(s.hasOldDirs(), 3) + when(len(s.unfinished) > 0, 8) },
		(*site).rollback},
	{"replace-member", func(s *site) int {
		return when(len(s.Members) > 1, 1) + when(s.serves() && len(s.majority()) < len(s.Members), 25)
	}, (*site).replaceMember},
	{"repair", func(s *site) int { return 1 + when(len(s.majority()) < len(s.Members), 10) }, func(s *site) {
		s.operate("repair", "dcs", "--yes")
	}},
	{"runs prune", func(s *site) int { return when(s.hasOldDirs(), 12) }, func(s *site) {
		s.operate(slices.Concat(words("runs prune dcs"), s.maybe(25, "--unproven"), s.maybe(10, "--discard-writes"))...)
	}},
	{"runs acknowledge", func(s *site) int { return when(s.hasOldDirs(), 1) }, func(s *site) {
		s.operate("runs", "acknowledge", "dcs", s.someID('r'))
	}},
	{"restore-keys", whileServing(5), (*site).restoreKeys},
	{"expire", func(s *site) int { return 2 + when(len(s.protected) > 0, 8) }, func(s *site) {
		s.operate(slices.Concat(words("expire dcs"), s.maybe(30, "--now", "--yes"), s.maybe(40, "--accept-unusual"))...)
	}},
	{"defrag", func(s *site) int { return 1 + when(s.serves(), 1) }, func(s *site) {
		s.operate(slices.Concat(words("defrag dcs --yes"), s.maybe(60, "--compact"))...)
	}},
	{"keep", always(2), func(s *site) {
		s.operate(append([]string{"keep", "dcs", s.someBackup()}, s.maybe(20, "--release")...)...)
	}},
	{"move to another store", func(s *site) int { return when(!s.storeMissing, 1+4*len(s.protected)) }, (*site).moveStore},
	{"import", func(s *site) int { return when(len(s.disks()) > 0, 1) }, func(s *site) {
		s.operate("import", "dcs", s.copyDatabase())
	}},
	{"lines accept", func(s *site) int { return when(s.unusual, 1) + when(len(s.sites) > 1, 8) }, func(s *site) {
		line := s.someID('l')
		if s.operate("lines", "accept", "dcs", line); s.chance(25) {
			s.operate("lines", "withdraw", "dcs", line)
		}
	}},
	{"verify", always(1), func(s *site) { s.operate("verify", "dcs", s.someBackup()) }},
	{"follow the advice of check", func(s *site) int {
		return 1 + when(!s.serves() || s.wentBack() || s.disagrees(), 6)
	}, (*site).followAdvice},
}

// maybe returns the flags in so many percent of the calls.
func (s *story) maybe(percent int, flags ...string) []string {
	if s.chance(percent) {
		return flags
	}
	return nil
}

// isSurprising reports whether the cluster serves other data than the stores suggest.
func (s *site) isSurprising() bool {
	return s.serves() && (s.current().newest(s.backups()) < 0 || s.disagrees())
}

func (s *site) hasOldDirs() bool { return len(glob(s.home+"/*/data.before-*")) > 0 }

// someID returns the id of a backup (b), a line (l) or a run (r), often the newest.
func (s *story) someID(kind byte) string {
	ids := append([]string{string(kind) + "00000000000"}, s.ids[kind]...)
	return pick(s.random, ids[len(ids)-1], pick(s.random, ids[min(1, len(ids)-1):]...))
}

// someBackup returns the id of a backup that exists, if there is one.
func (s *site) someBackup() string {
	if backups := filter(s.backups(), func(c replica) bool { return s.knows(c.state) }); len(backups) > 0 {
		return pick(s.random, backups...).id
	}
	return s.someID('b')
}

// someRevision returns a revision that the site has had, often a recent one.
func (s *site) someRevision() string {
	all := s.entries()
	return fmt.Sprint(pick(s.random, pick(s.random, all, all[max(0, len(all)-4):])...).revision)
}

// somePast returns a value for --at.
func (s *site) somePast() string {
	// The next write began after this moment.
	moment := pick(s.random, s.entries()...).time.UTC().Format(time.RFC3339Nano)
	return pick(s.random, s.someBackup(), s.someBackup(), s.someRevision(), s.someRevision(), s.someRevision(),
		"latest", "latest", moment, "2s ago", pick(s.random, unixTime, "2999-01-01T00:00:00Z"))
}

// unixTime is a moment that the operator mistakes for a value of --at.
const unixTime = "1798234085"

// copyDatabase copies the database of a member to a file, and returns its path.
func (s *site) copyDatabase() string {
	path := filepath.Join(s.home, s.unique()+".db")
	if disks := s.disks(); len(disks) > 0 {
		from := databaseFile(pick(s.random, disks...).path)
		s.note("cp %s %s", from, path)
		file, err := os.ReadFile(from)
		s.must(err)
		s.must(os.WriteFile(path, file, 0o600))
	}
	return path
}

func (s *site) restore() {
	args := words("restore dcs --yes")
	switch s.random.IntN(8) {
	case 0, 1:
		args = append(args, "--at", s.somePast())
	case 2:
		args = append(args, "--before", s.someKey())
	case 3:
		from := pick(s.random, "store", "survivor:"+pick(s.random, s.Members...).Name, "file:")
		if from == "file:" {
			from += s.copyDatabase()
		}
		args = append(append(args, "--from", from), s.maybe(50, "--at", s.someRevision())...)
	}
	if len(s.Members) > 1 && s.chance(35) {
		// A machine that cannot be reached is most missed if its disk has survived.
		m := pick(s.random, s.Members...).Name
		if disks := s.disks(); len(disks) > 0 {
			m = pick(s.random, disks...).member
		}
		args = append(args, "--without", m)
	}
	s.operate(append(args, s.maybe(5+when(s.serves(), 60), "--replace-healthy", "dcs")...)...)
}

func (s *site) rollback() {
	s.operate(slices.Concat(words("rollback dcs"), s.maybe(20, s.someID('r')), words("--yes"),
		s.maybe(30, "--discard-writes"))...)
}

func (s *site) replaceMember() {
	majority := s.majority()
	m := pick(s.random, filter(s.Members, func(m *etcdtest.Member) bool { return !slices.Contains(majority, m) })...)
	if m == nil || s.chance(10) {
		m = pick(s.random, s.Members...)
	}
	s.operate("replace-member", "dcs", m.Name, "--yes")
}

// restoreKeys puts keys back, and sometimes pastes the command that undoes it.
func (s *site) restoreKeys() {
	keys := pick(s.random, words("--prefix /app/"), words("--prefix /app/"), words("--prefix /"), words("--all-keys"),
		[]string{"--key", s.someKey()}, []string{"--prefix", ""})
	at := s.maybe(65, "--at", s.somePast())
	reset := pick(s.random, nil, words("--overwrite"), words("--exact"), words("--exact"))
	if len(at) == 0 {
		reset = nil // these flags need --at
	}
	c := s.operate(slices.Concat(words("restore-keys dcs --yes"), keys, at, reset)...)
	if c.Code == command.ExitOK && !c.disturbed && c.output.Undo != "" && s.chance(50) {
		s.undo(c)
	}
}

// undo runs the command that a restore-keys has offered to undo its writes, if there is one.
func (s *site) undo(c *call) {
	if args := argsOf(c.output.Undo); args != nil {
		args = append(filter(args, func(arg string) bool { return arg != "--yes" }), "--yes")
		s.finish(s.start(&call{args: args, undoes: c}))
	}
}

// moveStore copies the backups to a new store, and takes the old stores out of the configuration if that succeeds.
func (s *site) moveStore() {
	s.writes++
	store := fmt.Sprint("store", s.writes)
	s.configure(append(s.stores, store)...)
	if c := s.operate("copy", "dcs", "--to", store); c.Code == command.ExitOK && !c.disturbed && !s.storeMissing {
		s.configure(store)
	} else {
		s.unusual = true // an empty store cannot be told from one that is not mounted
	}
}
