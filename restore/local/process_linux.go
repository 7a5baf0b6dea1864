package local

import (
	"os"
	"path/filepath"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// processes returns the processes of etcd on the member's directories: they have a file in these open, wherever the
// dirs were renamed to, or name the data dir in their command line or environment. Other programs do not count.
func (d *memberDirs) processes() ([]hostapi.Process, error) {
	var dirs []string
	for _, u := range d.units() {
		dirs = append(dirs, u.Live)
		if d.run != "" {
			dirs = append(dirs, u.Staged, u.Before)
		}
	}
	db, _ := os.Stat(d.dbPath(d.unitDir()))
	return machine.FindServersOn(dirs, db, d.namesDataDir)
}

// namesDataDir returns how the settings of an etcd process name the data dir, or "".
func (d *memberDirs) namesDataDir(pid int) string {
	if !machine.CommandMentions(pid, "-data-dir", "ETCD_") {
		return ""
	}

	proc, ok := machine.ReadProcess(pid, d.isOwnedBy)
	if !ok || proc.Root != "" { // there, paths mean other places
		return ""
	}
	dir, ok := machine.SettingsOf(proc)["data-dir"]
	if !ok || !filepath.IsAbs(dir) && proc.Cwd == "" {
		return ""
	}
	if !filepath.IsAbs(dir) {
		dir = filepath.Join(proc.Cwd, dir)
	}
	if real, err := resolveLinks(dir); err != nil || real != d.data || !machine.IsServerProcess(proc) {
		return ""
	}
	return "runs with data dir " + dir
}
