package cluster

import (
	"context"
	"os"
	"path/filepath"
	"strings"

	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore"
)

// elsewhere returns the cluster that --as names. Its data comes from the backups or members of c. Without --as, it
// returns c.
func (c *Cluster) elsewhere(ctx context.Context, f *RestoreRequest) (*Cluster, error) {
	if f.As == "" {
		if f.Members != "" {
			return nil, message.Usage("--members is for a cluster built elsewhere: name it with --as")
		}
		return c, nil
	}
	to, err := c.Config.Elsewhere(c.Settings, f.As, f.Members, os.LookupEnv)
	if err != nil {
		return nil, message.Usage("%v", err)
	}
	repo, err := c.Repository(ctx)
	if err != nil {
		return nil, err
	}
	f.elsewhere = &restore.Elsewhere{Cluster: c.Settings.Name, Repository: repo, Flags: []string{"--as", f.As},
		Connect: func() (*etcd.Client, error) { return c.Dial() }, Members: c.MemberHosts}
	if name, ok := strings.CutPrefix(f.From, "survivor:"); ok && name != "" {
		if err := c.refuseUnknownMember("--from "+f.From, name); err != nil {
			return nil, err
		}
	}
	if f.Members != "" {
		file := f.Members
		if abs, err := filepath.Abs(file); err == nil {
			file = abs
		}
		f.elsewhere.Flags = append(f.elsewhere.Flags, "--members", file)
	}
	other := (&Cluster{Session: c.Session, Config: c.Config, Settings: to, Stores: c.Stores}).WithPods()
	return other, other.NoPods
}
