package config

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/setting"
)

// Problem is a mistake in the configuration, or in what a value refers to.
type Problem struct {
	File   string `json:"file"`             // as it was named to Load
	Line   int    `json:"line,omitempty"`   // from 1; 0 if the value is in no file
	Column int    `json:"column,omitempty"` // from 1; 0 if the value is in no file
	Key    string `json:"key,omitempty"`    // such as clusters.dcs.endpoints[1]
	What   string `json:"what"`
	Advice string `json:"advice,omitempty"`
	// IsOfOneMember means that a member or its host does not answer, while backups can be taken from another one.
	IsOfOneMember bool `json:"-"`

	lacking string // the key beside Key that Advice asks to add, or ""
}

// Error returns "file:line: key: what; advice".
func (p Problem) Error() string {
	var b strings.Builder
	b.WriteString(p.File)
	if p.Line > 0 {
		fmt.Fprintf(&b, ":%d", p.Line)
	}
	if p.Key != "" {
		b.WriteString(": " + p.Key)
	}
	b.WriteString(": " + p.What)
	if p.Advice != "" {
		b.WriteString("; " + p.Advice)
	}
	return b.String()
}

// Problems are all mistakes, in the order of the file. As an error, they cause exit code 2.
type Problems []Problem

// Error returns one line for each problem.
func (ps Problems) Error() string {
	lines := make([]string, len(ps))
	for i, p := range ps {
		lines[i] = p.Error()
	}
	return strings.Join(lines, "\n")
}

// Sort sorts the problems by their position in the file.
func (ps Problems) Sort() {
	slices.SortStableFunc(ps, func(a, b Problem) int {
		return cmp.Or(cmp.Compare(a.File, b.File), cmp.Compare(a.Line, b.Line), cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Key, b.Key))
	})
}

// Within reports whether there is a problem at a key or below it.
func (ps Problems) Within(key string) bool {
	return slices.ContainsFunc(ps, func(p Problem) bool { return p.Key == key || strings.HasPrefix(p.Key, key+".") })
}

// err returns ps as an error, or nil without problems.
func (ps Problems) err() error {
	if len(ps) == 0 {
		return nil
	}
	return ps
}

// position is a place in the file: line and column from 1.
type position struct{ line, column int }

// At returns a Problem with the position of a key, such as clusters.dcs.endpoints[1] or stores.main.s3.bucket. The
// caller sets What and Advice. A key that is not in the file has the position of the nearest key above it.
func (c *Config) At(key string) Problem {
	p := Problem{File: c.File, Key: key}
	for k := key; ; k = parentKey(k) {
		if at, ok := c.at[k]; ok {
			p.Line, p.Column = at.line, at.column
			return p
		}
		if k == "" {
			return p
		}
	}
}

// Positions returns all keys that are written in the file, sorted.
func (c *Config) Positions() []string {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(c.at)), func(k string) bool { return k == "" })
}

// parentKey returns the key that contains another one: a.b for a.b.c and for a.b[1].
func parentKey(key string) string {
	i := strings.LastIndexAny(key, ".[")
	return key[:max(i, 0)]
}

// Probe connects to what a part of the configuration names, such as an endpoint, and returns the problems. [Config.At]
// creates them.
type Probe func(ctx context.Context) []Problem

// RunProbes runs probes, at most eight at the same time, and returns all problems in the order of the file.
func RunProbes(ctx context.Context, probes ...Probe) Problems {
	found := make([][]Problem, len(probes))
	slots := make(chan struct{}, 8)
	var wg sync.WaitGroup
	for i, probe := range probes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			found[i] = probe(ctx)
		})
	}
	wg.Wait()
	ps := Problems(slices.Concat(found...))
	ps.Sort()
	return ps
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

func join(names []string) string { return setting.Join(names) }

func quote(s string) string { return setting.Quote(s) }
