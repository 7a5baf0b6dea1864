package service

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/requorum/requorum/internal/message"
)

// openProblems records the problems that exist now, and what their sources need to judge them again. Each source sets
// all its problems at once: the watcher of a cluster, each kind of run, the stores. openProblems reports only the
// changes.
type openProblems struct {
	now      func() time.Time
	report   func(Alert)
	complete func(message.Command) message.Command // see [serviceOptions]

	mu      sync.Mutex
	sources map[problemSource]*sourceProblems
}

// problemSource is a source of problems of a cluster, or with cluster "" of the service itself.
type problemSource struct{ cluster, name string }

// sourceProblems are the problems of one source.
type sourceProblems struct {
	alerts map[message.Code]Alert // as reported last, by the name of the problem

	run        *runProblem          // of the last run, for a kind of runs; reportRuns decides whether it becomes an alert
	suspicions map[string]suspicion // about backups, by their text; one alert contains all of them
}

func newOpenProblems(now func() time.Time, report func(Alert)) *openProblems {
	return &openProblems{now: now, report: report, sources: map[problemSource]*sourceProblems{}}
}

// set replaces the problems of a source.
func (p *openProblems) set(cluster, source string, problems ...message.Finding) {
	p.update(cluster, source, nil, problems)
}

// update replaces the problems of a source. Its other problems have ended, except those that may still exist according
// to undecided, which can be nil.
func (p *openProblems) update(cluster, source string, undecided func(name message.Code) bool,
	problems []message.Finding) {
	p.withSource(cluster, source, func(s *sourceProblems) { p.replace(cluster, s, undecided, problems...) })
}

// withSource calls use with the problems of a source, which use can read and change. It must not call openProblems,
// except replace.
func (p *openProblems) withSource(cluster, source string, use func(s *sourceProblems)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	key := problemSource{cluster, source}
	s := p.sources[key]
	if s == nil {
		s = &sourceProblems{alerts: map[message.Code]Alert{}, suspicions: map[string]suspicion{}}
		p.sources[key] = s
	}
	use(s)
	if len(s.alerts) == 0 && s.run == nil && len(s.suspicions) == 0 {
		delete(p.sources, key)
	}
}

// replace is update for functions that withSource calls.
func (op *openProblems) replace(
	cluster string, s *sourceProblems, undecided func(name message.Code) bool, problems ...message.Finding,
) {
	for name, old := range s.alerts {
		exists := slices.ContainsFunc(problems, func(p message.Finding) bool { return p.Name == name })
		if !exists && (undecided == nil || !undecided(name)) {
			delete(s.alerts, name)
			op.reportEnd(old)
		}
	}
	for _, p := range problems {
		p = op.completed(p)
		old, known := s.alerts[p.Name]
		if known && old.Equal(p) {
			continue
		}
		alert := Alert{Finding: p, Cluster: cluster, Since: op.now()}
		if known {
			alert.Since = old.Since
		}
		s.alerts[p.Name] = alert
		op.report(alert)
	}
}

// completed returns a problem whose commands work as they are printed.
func (p *openProblems) completed(f message.Finding) message.Finding {
	if p.complete != nil && f.Offer != nil {
		f.Advise(f.Offer.Map(p.complete).Choices...)
	}
	return f
}

// reportEnd reports that an alert has ended. Metrics and notifications know only its name, so they get the alert of
// another source instead, if that has the same name.
func (p *openProblems) reportEnd(ended Alert) {
	for key, s := range p.sources {
		if other, isOpen := s.alerts[ended.Name]; isOpen && key.cluster == ended.Cluster {
			p.report(other)
			return
		}
	}
	ended.Over = true
	p.report(ended)
}

// critical reports whether a source reports a critical problem.
func (p *openProblems) critical(cluster, source string) (critical bool) {
	p.withSource(cluster, source, func(s *sourceProblems) {
		for _, alert := range s.alerts {
			critical = critical || alert.Severity == message.Critical
		}
	})
	return critical
}

// drop removes the problems of a source. They may still exist, so no recovery is reported.
func (p *openProblems) drop(cluster, source string) {
	p.withSource(cluster, source, func(s *sourceProblems) {
		for _, old := range s.alerts {
			old.Over, old.Unseen = true, true
			p.report(old)
		}
		*s = sourceProblems{}
	})
}

// forget removes the problems of a cluster without a report, because another replica reports them now.
func (p *openProblems) forget(cluster string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.sources, func(key problemSource, _ *sourceProblems) bool { return key.cluster == cluster })
}

// list returns the problems of a cluster, or with "" those of all clusters and of the service itself.
func (p *openProblems) list(cluster string) []Alert {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := []Alert{}
	for key, s := range p.sources {
		if cluster == "" || key.cluster == cluster {
			all = slices.AppendSeq(all, maps.Values(s.alerts))
		}
	}
	slices.SortFunc(all, func(x, y Alert) int {
		return cmp.Or(cmp.Compare(x.Cluster, y.Cluster), cmp.Compare(x.Name, y.Name))
	})
	return all
}
