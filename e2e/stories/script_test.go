package stories

import (
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// prelude defines the shell functions that the transcript uses.
//
//go:embed testdata/prelude.sh
var prelude string

// note adds a line of shell to the transcript.
func (s *story) note(format string, args ...any) {
	s.transcript = append(s.transcript, fmt.Sprintf(format, args...))
}

func (s *story) comment(text string) {
	for line := range strings.Lines(text) {
		s.note("#   %s", strings.TrimRight(line, "\n"))
	}
}

// script returns the story as a shell script, with what was printed and the violations as comments.
func (s *story) script() string {
	transcript := strings.ReplaceAll(strings.Join(s.transcript, "\n"), s.dir, "$PWD")
	return fmt.Sprintf("#!/bin/bash\n# The story of seed %d\n%s\n%s\n# The end of seed %[1]d\n",
		s.seed, prelude, transcript)
}

// quote returns arguments as words of the script. Ids and moments are different each time, so functions supply them.
func (s *site) quote(args []string) string {
	var quoted []string
	for _, arg := range args {
		moment, err := time.Parse(time.RFC3339, arg)
		switch {
		case arg == "" || strings.Contains(arg, " "):
			arg = "'" + arg + "'"
		case slices.Contains(s.ids[arg[0]], arg):
			arg = fmt.Sprintf("$(id_of %c %d)", arg[0], 1+slices.Index(s.ids[arg[0]], arg))
		case err == nil && moment.Before(time.Now()):
			arg = fmt.Sprintf("$(ago %.3f)", time.Since(moment).Seconds())
		}
		quoted = append(quoted, arg)
	}
	return strings.Join(quoted, " ")
}

var (
	idInPath = regexp.MustCompile(`[-/]([blr][0-9a-z]{11})(?:/manifest)?\.json$`)
	// routine matches the lines of output that are the same in every successful run.
	routine = regexp.MustCompile(`(?m)^(  (stage|proof|member|agent|opened|RTO|   ) |` +
		`time=\S+ level=INFO msg="?(the status page|the service|starting|stop)|` +
		`[a-z ]+  +[\d.]+m?s\b|etcd (is|and)).*\n`)
)

// report adds the result of a call to the transcript, and numbers the ids that are new, as the prelude does.
func (s *story) report(c *call) {
	s.comment(routine.ReplaceAllString(c.Stderr, ""))
	read, err := json.Marshal(c.output)
	if s.must(err); string(read) != "{}" {
		s.comment(string(read))
	}
	s.comment(fmt.Sprintf("exit %d after %.1f s", c.Code, c.ended.Sub(c.started).Seconds()))
	for _, pattern := range words("store*/dcs/snapshots/*/*/manifest store*/dcs/lines/* */*/data.requorum/r*") {
		for _, path := range glob(s.dir + "/" + pattern + ".json") {
			found := idInPath.FindStringSubmatch(path)
			if found != nil && !slices.Contains(s.ids[found[1][0]], found[1]) {
				s.ids[found[1][0]] = append(s.ids[found[1][0]], found[1])
			}
		}
	}
}
