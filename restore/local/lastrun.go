package local

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// A loggingService keeps the output of etcd.
type loggingService interface {
	// lastRun returns the last run that has ended. It is zero if that is unknown.
	lastRun(ctx context.Context) endedRun

	// presentOutput returns the last lines of the etcd that runs, or nil if they are unknown.
	presentOutput(ctx context.Context) []string
}

// An endedRun is a run of etcd that has ended.
type endedRun struct {
	etcd.EndedRun
	ended time.Time
	// hasTimedOut means that the service manager has ended it, because it was not ready. It may have waited for peers.
	hasTimedOut bool
}

const (
	// sameRunWithin is how far apart the last writes to the logs of one run can be.
	sameRunWithin = 10 * time.Second
	// lastWriteDelay is how long after its last line a dying etcd may still close its files.
	lastWriteDelay = time.Second
)

// inspectEnd adds how the last run of etcd has ended. It leaves out the end of a stopped etcd whose files have changed
// since, because a person may have removed the cause.
func (d *memberDirs) inspectEnd(ctx context.Context, s *hostapi.State) {
	run := d.findLastRun(ctx)
	switch {
	case run.hasTimedOut:
		s.Exits = 0
	case s.Active || !d.hasChangedSince(run.ended.Add(lastWriteDelay)):
		s.LastEnd = run.End()
	}
}

// findLastRun returns the last run as its service has seen it. If etcd has log files, its fatal records are only there.
func (d *memberDirs) findLastRun(ctx context.Context) endedRun {
	service, keepsOutput := d.service().(loggingService)
	if !keepsOutput {
		return endedRun{}
	}
	run := service.lastRun(ctx)
	if run.Exit != etcd.ExitFailure {
		return run
	}
	if end := run.End(); end.Fault == etcd.FaultUnclear {
		logged := d.readLogFiles(d.service().forecast(ctx))
		if logged.End() != nil && run.ended.Sub(logged.ended).Abs() < sameRunWithin {
			run.Output = logged.Output
		}
	}
	return run
}

// readLogFiles returns the run that has left its last words in one of etcd's log files, or in some others. It is zero
// if there are none, or if a later run has written to another of these files.
func (d *memberDirs) readLogFiles(o machine.Launch, others ...string) endedRun {
	var runs []endedRun
	if o.Flags != nil {
		for _, path := range o.Flags.LogFiles {
			runs = append(runs, readLogFile(d.programAccount(o), path))
		}
	}
	for _, path := range others {
		runs = append(runs, readLogFile(machine.FindKeeper(path), path))
	}
	slices.SortFunc(runs, func(a, b endedRun) int { return b.ended.Compare(a.ended) })
	for _, run := range runs {
		if run.End() != nil && runs[0].ended.Sub(run.ended) < sameRunWithin {
			return run
		}
	}
	return endedRun{}
}

// readLogFile returns the end of a log as a run, which is zero if the account cannot read the file.
func readLogFile(reader machine.Account, path string) endedRun {
	f, err := reader.Open(path)
	if err != nil {
		return endedRun{}
	}
	defer f.Close()
	return readEndOfLog(f)
}

func readEndOfLog(f *os.File) endedRun {
	const most = 2 << 20
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return endedRun{}
	}
	text, err := io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-most), most))
	if err != nil {
		return endedRun{}
	}
	return endedRun{EndedRun: etcd.EndedRun{Output: etcd.OutputLines(string(text))}, ended: info.ModTime()}
}

// hasChangedSince reports whether any of etcd's own files was written, replaced or given to another user.
func (d *memberDirs) hasChangedSince(moment time.Time) bool {
	return slices.ContainsFunc(d.etcdFiles(), func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && ctime(info) > moment.UnixNano()
	})
}

// etcdFiles returns the directories and files below the data dir in which etcd writes, each directory first. They need
// not exist.
func (d *memberDirs) etcdFiles() []string {
	db := d.dbPath(d.unitDir())
	logs, _ := filepath.Glob(filepath.Join(globQuote(d.wal), "*.wal")) // it is quoted
	return append([]string{filepath.Join(d.data, "member"), filepath.Dir(db), db, d.wal}, logs...)
}

// quoteEnd returns an end as the last part of a sentence, or "" for nil.
func quoteEnd(end *etcd.Termination) string {
	if end == nil {
		return ""
	}
	return "; it has ended with: " + end.Line
}
