package local

import (
	"context"

	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/restore/machine"
)

// A Child is an etcd that ends with the calling process and replaces a service, for a sandbox.
type Child interface {
	// Start returns when etcd serves, or would serve with a quorum. It may be called while etcd runs.
	Start(ctx context.Context) error
	// Stop returns when the process is gone. It may be called while no process runs.
	Stop(ctx context.Context) error
	Running() bool
}

// child is a Child as a service. No one else starts it, so there is nothing to forbid. It uses no TCP port.
type child struct {
	*memberDirs
	Child
}

func (c child) status(context.Context) (serviceStatus, error) {
	return serviceStatus{active: c.Running(), hasOwnPorts: true}, nil
}

func (c child) apply(ctx context.Context, a hostapi.Action) error {
	switch a {
	case hostapi.ActStart:
		return c.Start(ctx)
	case hostapi.ActStop:
		return c.Stop(ctx)
	}
	return nil
}

func (child) forecast(context.Context) machine.Launch { return machine.Launch{} }
