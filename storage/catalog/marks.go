package catalog

import (
	"maps"
	"slices"
	"strings"
	"time"
)

// MarksPrefix is the folder of marks, as a prefix of keys. Versions that know no marks do not list it.
const MarksPrefix = "marks/"

// MarkKind is what a [BackupMark] means.
type MarkKind string

// The kinds of marks.
const (
	// MarkExpire announces a deletion: the copy in the store of the mark may be deleted from Time on.
	MarkExpire MarkKind = "expire"
	// MarkKeep protects a backup in all stores until the mark is removed. It has no Time.
	MarkKeep MarkKind = "keep"
	// MarkRelease records that a person confirmed a loss of keys after the backup, which is not protected because of
	// that loss. It has no Time.
	MarkRelease MarkKind = "release"
)

// BackupMark is a small object that records what happens to one backup. Its key has all fields; its contents are for
// people.
type BackupMark struct {
	Kind   MarkKind
	Backup string    // its id
	Time   time.Time // UTC, in whole seconds; see the kinds

	// Backdated reports that the mark was written too late for its Time, so it allows no deletion.
	Backdated bool
}

// Key returns the key of m.
func (m BackupMark) Key() string {
	if m.Kind == MarkExpire {
		return MarksPrefix + string(m.Kind) + "-" + formatTime(m.Time) + "-" + m.Backup
	}
	return MarksPrefix + string(m.Kind) + "-" + m.Backup
}

// ParseMarkKey returns the mark at a key below [MarksPrefix].
func ParseMarkKey(key string) (m BackupMark, ok bool) {
	rest, found := strings.CutPrefix(key, MarksPrefix)
	kind, rest, cut := strings.Cut(rest, "-")
	if !found || !cut {
		return BackupMark{}, false
	}
	m.Kind = MarkKind(kind)
	switch m.Kind {
	case MarkKeep, MarkRelease:
	case MarkExpire:
		at, id, cut := strings.Cut(rest, "-")
		if m.Time, ok = parseTime(at); !ok || !cut {
			return BackupMark{}, false
		}
		rest = id
	default:
		return BackupMark{}, false
	}
	m.Backup = rest
	return m, CheckID(KindBackup, rest) == nil
}

// Marks are the marks in all stores of a repository. The zero value has none.
type Marks struct {
	byStore   map[string][]BackupMark
	deletions map[[2]string]time.Time // by store and backup
	protected map[string]bool
	released  map[string]bool
}

// Add adds the mark of a store.
func (m *Marks) Add(store string, mark BackupMark) {
	if m.byStore == nil {
		*m = Marks{map[string][]BackupMark{}, map[[2]string]time.Time{}, map[string]bool{}, map[string]bool{}}
	}
	m.byStore[store] = append(m.byStore[store], mark)
	switch mark.Kind {
	case MarkKeep:
		m.protected[mark.Backup] = true
	case MarkRelease:
		m.released[mark.Backup] = true
	case MarkExpire:
		if mark.Backdated {
			return
		}
		copyOf := [2]string{store, mark.Backup}
		m.deletions[copyOf] = laterOf(m.deletions[copyOf], mark.Time) // two runs at once may have marked it
	}
}

// In returns the marks in one store.
func (m Marks) In(store string) []BackupMark { return m.byStore[store] }

// Deletion returns the moment from which on the copy of a backup in one store may be deleted; zero if it is not marked.
func (m Marks) Deletion(store, backup string) time.Time { return m.deletions[[2]string{store, backup}] }

// Lacks returns the marks that protect backups and that the store does not have, but another one has.
func (m Marks) Lacks(store string) (missing []BackupMark) {
	for _, id := range slices.Sorted(maps.Keys(m.protected)) {
		if mark := (BackupMark{Kind: MarkKeep, Backup: id}); !slices.Contains(m.byStore[store], mark) {
			missing = append(missing, mark)
		}
	}
	return missing
}

// Protected reports whether any store has a mark that protects the backup.
func (m Marks) Protected(backup string) bool { return m.protected[backup] }

// Missing returns the ids of the protected backups that are not among snaps.
func (m Marks) Missing(snaps []Snapshot) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(m.protected)), func(id string) bool {
		return slices.ContainsFunc(snaps, func(s Snapshot) bool { return s.ID == id })
	})
}

// Released reports whether any store has a mark by which a person confirmed a loss of keys after the backup.
func (m Marks) Released(backup string) bool { return m.released[backup] }

// Apply sets Protected and DeleteAt of snaps.
func (m Marks) Apply(snaps []Snapshot) {
	for i, s := range snaps {
		snaps[i].Protected, snaps[i].DeleteAt = m.Protected(s.ID), time.Time{}
		for _, store := range s.Stores {
			at := m.Deletion(store, s.ID)
			if at.IsZero() || snaps[i].Protected { // this copy stays
				snaps[i].DeleteAt = time.Time{}
				break
			}
			snaps[i].DeleteAt = laterOf(snaps[i].DeleteAt, at)
		}
	}
}
