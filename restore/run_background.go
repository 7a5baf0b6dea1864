package restore

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
)

// A backgroundEtcd was started by a command alone. No service manager can show it to a person, who would otherwise
// look for the earlier process, and keep watching the earlier log.
type backgroundEtcd struct {
	member, host string
	pid          int // 0 if it is not known
	log          string
}

// findBackground returns the members whose service is a start command alone. It leaves out a member whose host does
// not answer, because the result only serves a note.
func (x *execution) findBackground(ctx context.Context) []backgroundEtcd {
	members := slices.DeleteFunc(x.targets(), func(m Placed) bool { return m.On == nil || !m.Service.isStartOnly() })

	found := make([]backgroundEtcd, len(members))
	_ = each(ctx, members, func(ctx context.Context, i int, m Placed) error {
		s, err := m.On.Inspect(ctx, InspectRequest{Member: m.Member, Run: x.plan.Run})
		if err != nil || s.Marker == "" {
			return nil
		}

		found[i] = backgroundEtcd{member: m.Name, host: m.Host, log: filepath.Join(filepath.Dir(s.Marker), "start.log")}
		if len(s.Running) == 1 { // other programs can use the data dir, too
			found[i].pid = s.Running[0].PID
		}
		return nil
	})
	return slices.DeleteFunc(found, func(e backgroundEtcd) bool { return e.log == "" })
}

// describeBackground returns a note for each etcd that no service manager runs.
func (x reporter) describeBackground() (notes []string) {
	for _, e := range x.background {
		name := e.member
		if len(x.plan.Members) == 1 {
			name = "etcd"
		}

		note := name + " runs in the background" + onHost(e.host)
		if e.pid != 0 {
			note += fmt.Sprintf(" (pid %d)", e.pid)
		}
		notes = append(notes, note+", and logs to "+e.log)
	}
	return notes
}
