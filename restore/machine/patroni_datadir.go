package machine

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/requorum/requorum/agents"
)

// readDataDir adds what the node has in its data dir.
func readDataDir(n *agents.PatroniNode, as Account, dataDir string) {
	file := filepath.Join(dataDir, "patroni.dynamic.json")
	config, err := as.ReadFile(file)
	if err == nil && !json.Valid(config) {
		err = fmt.Errorf("%s is not JSON", file)
	}
	if err == nil {
		var info os.FileInfo
		if info, err = os.Stat(file); err == nil {
			n.Config, n.Saved = config, info.ModTime().UTC()
		}
	}
	id, iderr := readSystemID(as, dataDir)
	n.SystemID = id
	readSlots(n, as, dataDir)
	readWALDir(n, as, dataDir)
	for _, name := range []string{"standby.signal", "recovery.signal", "recovery.conf", "backup_label"} {
		if _, err := as.ReadFile(filepath.Join(dataDir, name)); !errors.Is(err, fs.ErrNotExist) {
			n.Standby = true
		}
	}
	if err := errors.Join(err, iderr); err != nil {
		n.Problem = err.Error()
	}
}

// readSlots adds the replication slots. Each slot is a directory in pg_replslot.
func readSlots(n *agents.PatroniNode, as Account, dataDir string) {
	const mostSlots = 1 << 12
	dir, err := as.Open(filepath.Join(dataDir, "pg_replslot"))
	if err != nil {
		n.Slotless = errors.Is(err, fs.ErrNotExist)
		return
	}
	defer dir.Close()

	names, err := dir.Readdirnames(mostSlots)
	if n.Slotless = errors.Is(err, io.EOF); err != nil {
		return
	}
	n.Slots = map[string]time.Time{}
	for _, name := range names {
		n.Slots[name] = createdAt(dir, name)
	}
}

// readWALDir adds what the names and times of the files in pg_wal show.
func readWALDir(n *agents.PatroniNode, as Account, dataDir string) {
	const segmentName, mostSegments = 24, 1 << 17
	dir, err := as.Open(filepath.Join(dataDir, "pg_wal"))
	if err != nil {
		return
	}
	defer dir.Close()
	files, _ := dir.Readdir(mostSegments) // none after an error
	for _, file := range files {
		switch at := file.ModTime().UTC(); {
		case len(file.Name()) == segmentName && at.After(n.Written):
			n.Written = at
			n.Timeline, _ = strconv.ParseInt(file.Name()[:8], 16, 64) // 0 for another file
		case filepath.Ext(file.Name()) == ".history" && at.After(n.Promoted):
			n.Promoted, n.Forks = at, readFork(as, filepath.Join(dataDir, "pg_wal", file.Name()))
		}
	}
}

// readFork returns agents.PatroniNode.Forks for the history file of a timeline, or nil.
func readFork(as Account, file string) map[int64]uint64 {
	timeline, _ := strconv.ParseInt(strings.TrimSuffix(filepath.Base(file), ".history"), 16, 64)
	text, _ := as.ReadFile(file)
	for line := range strings.Lines(string(text)) {
		var parent int64
		var high, low uint64
		if _, err := fmt.Sscanf(line, "%d %X/%X", &parent, &high, &low); err == nil && parent == timeline-1 {
			return map[int64]uint64{timeline: high<<32 | low}
		}
	}
	return nil
}

// readSystemID returns the system identifier that pg_controldata prints. The program itself is not called, because only
// PostgreSQL's user knows where it is, and this user must not choose what root runs.
func readSystemID(as Account, dataDir string) (string, error) {
	file := filepath.Join(dataDir, "global", "pg_control")
	data, err := as.ReadFile(file)
	if err != nil {
		return "", err
	}
	// The identifier is the first field. The checksum is the last one, whose place depends on the version.
	table := crc32.MakeTable(crc32.Castagnoli)
	for end := 64; end+4 <= min(len(data), 512); end += 4 {
		if binary.NativeEndian.Uint32(data[end:]) == crc32.Checksum(data[:end], table) {
			return strconv.FormatUint(binary.NativeEndian.Uint64(data), 10), nil
		}
	}
	return "", fmt.Errorf("%s is damaged: no checksum fits", file)
}
