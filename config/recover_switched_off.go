package config

import (
	"fmt"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/internal/disk"
)

// The comment at the end of a recovered configuration begins with these lines.
const (
	switchedOffHead = "# Switched off, because this machine lacks their files, secrets or variables.\n" +
		"# To switch one on, move it into its section above. Also add a store to the stores of the cluster.\n"
	receiversLine = "# # receivers in all: %d\n" // a comment also when the lines are read as YAML
)

// SwitchedOff returns what a recovery has switched off for a cluster, and what is still off: alerts, a heartbeat and
// stores. The operator gives a setting up by deleting it from the comment.
func (c *Config) SwitchedOff(cl *Cluster) []string {
	text, _ := disk.ReadFile(c.File) // flags are no file
	return c.findSwitchedOff(cl, string(text))
}

func (c *Config) findSwitchedOff(cl *Cluster, file string) (off []string) {
	_, comment, _ := strings.Cut(file, switchedOffHead)
	var uncommented strings.Builder
	receivers := 1
	for line := range strings.Lines(comment) {
		_, _ = fmt.Sscanf(line, receiversLine, &receivers) // other lines leave the number alone
		if rest, isComment := strings.CutPrefix(line, "# "); isComment {
			uncommented.WriteString(rest)
		}
	}

	var aside map[string]any
	if yaml.Unmarshal([]byte(uncommented.String()), &aside) != nil { // the operator has taken a part out
		return nil
	}

	if lacking, _ := section(aside, "notify")["to"].([]any); len(lacking) > 0 && len(c.Notify.To) < receivers {
		off = append(off, "alerts (notify.to)")
	}
	if section(aside, "clusters", cl.Name)["heartbeat"] != nil && cl.Heartbeat == nil {
		off = append(off, "the heartbeat")
	}
	for _, name := range sortedKeys(section(aside, "stores")) {
		if c.Stores[name] == nil {
			off = append(off, "store "+name)
		}
	}
	return off
}
