package setup

import (
	"path/filepath"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/archive"
	"github.com/requorum/requorum/storage/catalog"
)

// WarnOfOutdatedKey warns of newer backups that no given signer has signed. They are no error, because anyone who can
// write to the store can put them there. to is the recovered configuration, or - if none is written.
func (r Recovered) WarnOfOutdatedKey(op cluster.Operator, to string) {
	unsigned := r.NewerUnsigned
	if len(unsigned) == 0 {
		return
	}
	op.Note("warning: your key file may be outdated: the store has %s with no valid signature, such as %s. FIRST "+
		"look for a newer copy of the file. If you find one, %s this command with it. Otherwise an intruder may have "+
		"written to the store", catalog.Count(len(unsigned), "newer backup"), unsigned[0].ID, describeRestart(to))
}

// WarnOfUnusedKey warns if a source names a signer that the cluster in the recovered configuration lacks.
func WarnOfUnusedKey(op cluster.Operator, given cluster.Source, cl *config.Cluster, recovered string) {
	var identity *archive.IdentityFile
	if given.IdentityFile != "" {
		identity, _ = archive.ReadIdentityFile(given.IdentityFile) // the configuration has its own
	}

	signers, _ := config.ReadSigners(given.Signers, identity)
	isUnknown := func(s config.Signer) bool { return !slices.Contains(cl.Signers, s) }
	if slices.ContainsFunc(signers, isUnknown) {
		op.Note("warning: the given key names a further signer, and is not used, because %s was recovered with "+
			"another one. To use it, %s this command", recovered, describeRestart(recovered))
	}
}

// describeRestart returns the words before "this command" for a new recovery into the file to.
func describeRestart(to string) string {
	switch {
	case to == "-":
		return "repeat"
	case ServiceFor(to) != nil:
		return "move all files out of " + filepath.Dir(to) + ", and repeat"
	}
	return "remove " + to + ", and repeat"
}
