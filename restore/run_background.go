package restore

import (
	"context"
	"fmt"
	"slices"

	"github.com/requorum/requorum/restore/hostapi"
)

// DescribeBackground returns a note for each of the started members whose service is a start command alone. No service
// manager shows such an etcd, so a person would look for the earlier process, and keep watching the earlier log. A
// member whose host does not answer gets no note.
func DescribeBackground(ctx context.Context, members []hostapi.Placed, started []string) []string {
	notes := make([]string, len(members))
	_ = each(ctx, members, func(ctx context.Context, i int, m hostapi.Placed) error {
		isInBackground := slices.Contains(started, m.Name) && m.Service.IsStartOnly()
		if !isInBackground || m.On == nil {
			return nil
		}

		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member})
		if err != nil {
			return err
		}

		name := m.Name
		if len(members) == 1 {
			name = "etcd"
		}
		notes[i] = name + " runs in the background" + onHost(m.Host) + describeProcess(s)
		return nil
	})
	return slices.DeleteFunc(notes, func(note string) bool { return note == "" })
}

// describeProcess returns what is known of the pid and the output of a started etcd.
func describeProcess(s hostapi.State) (text string) {
	if len(s.Running) == 1 {
		text = fmt.Sprintf(" (pid %d)", s.Running[0].PID)
	}
	if s.OutputFile != "" {
		text += ", and its output goes to " + s.OutputFile
	}
	return text
}
