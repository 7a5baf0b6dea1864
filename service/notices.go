package service

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
)

// Notices are what keeps the alerts of an installation from reaching people. They are no alerts themselves, because no
// one would receive them.
type Notices struct {
	// IsUnalerted means that no receiver and no heartbeat is configured, and that no reader of the metrics is known.
	IsUnalerted bool `json:"unalerted,omitempty"`
	// Reload is how to make the running service read its changed configuration, or "" if none is known to need that.
	Reload string `json:"reload,omitempty"`

	file string
}

// FindNotices compares a configuration with the records that the services on this machine keep in its spool.
func FindNotices(cfg *config.Config) Notices {
	return judgeNotices(cfg, cfg.FileSum(), readServeRecords(cfg)...)
}

// judgeNotices returns the notices for the services that run with a configuration. sum is the present checksum of
// its file.
func judgeNotices(cfg *config.Config, sum string, running ...serveRecord) Notices {
	hasHeartbeat := slices.ContainsFunc(cfg.Sorted(), func(cl *config.Cluster) bool { return cl.Heartbeat != nil })
	n := Notices{IsUnalerted: len(cfg.Notify.To) == 0 && !hasHeartbeat, file: cfg.File}
	for _, r := range running {
		n.IsUnalerted = n.IsUnalerted && !r.IsScraped
		if r.Sum != sum {
			n.Reload = r.describeReload()
		}
	}
	return n
}

// Lines returns one line for each notice.
func (n Notices) Lines() (lines []string) {
	if n.IsUnalerted {
		lines = append(lines, "No one is alerted by serve: add a receiver to notify.to, or scrape its metrics.")
	}
	if n.Reload != "" {
		lines = append(lines, fmt.Sprintf("The running service has an older version of %s. To load it: %s", n.file, n.Reload))
	}
	return lines
}

// A serveRecord is what a running service shows to the commands on its machine. It is a file in the spool, which counts
// only while the service holds its lock.
type serveRecord struct {
	File       string `json:"file"` // of the configuration, absolute
	Sum        string `json:"sha256"`
	PID        int    `json:"pid"`
	IsPackaged bool   `json:"packaged"` // it runs as requorum.service
	IsScraped  bool   `json:"scraped"`  // its metrics were read
}

const serveRecords = "serve-*.json"

func (r serveRecord) describeReload() string {
	switch {
	case r.IsPackaged:
		return "systemctl reload requorum"
	case r.PID <= 1: // outside of the container, that is another process
		return "restart its container"
	}
	return fmt.Sprintf("kill -HUP %d", r.PID)
}

// readServeRecords returns the records of the services that run with the file of a configuration.
func readServeRecords(cfg *config.Config) (running []serveRecord) {
	dir, isLeftOver := string(cfg.SpoolDir), map[string]bool{}
	entries, _ := os.ReadDir(dir) // then no service is known
	disk.SweepUnlocked(dir, serveRecords, func(path string) { isLeftOver[path] = true })

	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if isRecord, _ := filepath.Match(serveRecords, entry.Name()); !isRecord || isLeftOver[path] {
			continue
		}
		var r serveRecord
		text, err := disk.ReadFile(path)
		if err == nil && json.Unmarshal(text, &r) == nil && disk.IsSameFile(r.File, cfg.File) {
			running = append(running, r)
		}
	}
	return running
}

// A loadedConfig is the configuration that serve uses. It keeps the [serveRecord], and is safe for concurrent use.
type loadedConfig struct {
	log *slog.Logger

	mu     sync.Mutex
	cfg    *config.Config
	sum    string // of the file, when it was last read
	record serveRecord
	file   *os.File // has the record; can be nil
}

func newLoadedConfig(cfg *config.Config, log *slog.Logger) *loadedConfig {
	groups, _ := os.ReadFile("/proc/self/cgroup") // without it, there is no systemd
	l := &loadedConfig{log: log, record: serveRecord{PID: os.Getpid(),
		IsPackaged: strings.Contains(string(groups), "/system.slice/requorum.service\n")}}
	l.set(cfg)
	return l
}

// set records a configuration that is now in use.
func (l *loadedConfig) set(cfg *config.Config) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removeRecord()
	l.cfg, l.sum, l.record.Sum = cfg, cfg.FileSum(), cfg.FileSum()
	if l.sum == "" { // there is no file to compare
		return
	}

	dir := string(cfg.SpoolDir)
	disk.SweepUnlocked(dir, serveRecords, func(path string) { _ = os.Remove(path) }) // no one reads such a record
	var err error
	if l.record.File, err = filepath.Abs(cfg.File); err == nil {
		err = disk.MkdirAll(dir)
	}
	if err == nil {
		l.file, err = disk.LockFile(filepath.Join(dir, strings.Replace(serveRecords, "*", rand.Text(), 1)))
	}
	if err == nil {
		err = l.writeRecord()
	}
	if err != nil {
		l.log.Warn("config check and notify test cannot see which configuration is loaded", "error", err)
	}
}

func (l *loadedConfig) writeRecord() error {
	if l.file == nil {
		return nil
	}
	text, err := json.Marshal(l.record)
	if err != nil {
		return err
	}
	if _, err := l.file.WriteAt(text, 0); err != nil {
		return err
	}
	return l.file.Truncate(int64(len(text)))
}

func (l *loadedConfig) removeRecord() {
	if l.file != nil {
		_ = os.Remove(l.file.Name()) // without its lock, it counts no longer
		_ = l.file.Close()
		l.file = nil
	}
}

// close removes the record.
func (l *loadedConfig) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.removeRecord()
}

func (l *loadedConfig) spoolDir() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.cfg.SpoolDir)
}

func (l *loadedConfig) notices() Notices {
	l.mu.Lock()
	defer l.mu.Unlock()
	return judgeNotices(l.cfg, l.sum, l.record)
}

// compareFile reads the file again, and logs each new version that is not loaded. It loads none, because a file that is
// half edited can be valid.
func (l *loadedConfig) compareFile() {
	l.mu.Lock()
	cfg, before := l.cfg, l.sum
	l.mu.Unlock()
	if before == "" {
		return
	}
	sum, err := config.ReadFileSum(cfg.File)
	if err != nil || sum == before { // an editor can replace the file in two steps
		return
	}

	l.mu.Lock()
	l.sum = sum
	l.mu.Unlock()
	if reload := l.notices().Reload; reload != "" {
		l.log.Warn("the configuration has changed, and is not loaded. To load it: "+reload, "configuration", cfg.File)
	}
}

// recordScrapes returns a handler of the metrics that records the first request.
func (l *loadedConfig) recordScrapes(metrics http.Handler) http.Handler {
	record := sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.record.IsScraped = true
		if err := l.writeRecord(); err != nil {
			l.log.Warn("config check cannot see that the metrics are read", "error", err)
		}
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		record()
		metrics.ServeHTTP(w, r)
	})
}
