package statefulset

import (
	"context"
	"fmt"
	"net/url"
	"strconv"

	"github.com/requorum/requorum/internal/etcd/fatal"
)

// findLastEnd returns how etcd's container has last ended by itself, or nil. Without the right to read the pod's log,
// only its status counts.
func (t template) findLastEnd(ctx context.Context) *fatal.End {
	pod, err := t.get(ctx)
	if err != nil || isStopped(pod) {
		return nil
	}
	container := t.container.Text("name")
	status := findNamed(pod.Parts("status", "containerStatuses"), container)
	ended, isPrevious := status.Part("state", "terminated"), false
	if ended == nil {
		ended, isPrevious = status.Part("lastState", "terminated"), true
	}
	if ended == nil {
		return nil
	}
	code := int(ended.Number("exitCode"))
	run := fatal.Run{Exit: fatal.ContainerExit(code), Output: fatal.Lines(ended.Text("message")),
		Status: fmt.Sprintf("container %s of pod %s has ended with code %d", container, t.pod, code)}
	if ended.Text("reason") == "OOMKilled" {
		run.Exit = fatal.OutOfMemory
	}
	query := url.Values{"container": {container}, "previous": {strconv.FormatBool(isPrevious)},
		"tailLines": {strconv.Itoa(fatal.MaxLines)}}
	if log, err := t.api.GetText(ctx, t.pathOf("pods", t.pod)+"/log?"+query.Encode()); err == nil && log != "" {
		run.Output = fatal.Lines(log)
	}
	return run.End()
}
