package setup

import (
	"context"
	"slices"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/setting"
)

// RemoveMembers takes members and their endpoints out of the configuration. Afterwards, c and the installed service use
// the new one.
func RemoveMembers(ctx context.Context, c *cluster.Cluster, names []string) error {
	was, endpoints := c.Settings.Members, setting.Texts(c.Settings.Endpoints)
	isRemoved := func(m config.Member) bool { return slices.Contains(names, m.Name) }
	isOfRemoved := func(endpoint string) bool {
		return slices.ContainsFunc(was, func(m config.Member) bool { return isRemoved(m) && string(m.ClientURL) == endpoint })
	}

	return editConfig(ctx, c, func(edit *config.Edit) {
		now := slices.DeleteFunc(slices.Clone(was), isRemoved)
		edit.SetMembers(was, now)
		if !edit.Has("endpoints") {
			return
		}
		left := slices.DeleteFunc(slices.Clone(endpoints), isOfRemoved)
		if len(left) == 0 {
			left = clientURLsOf(now)
		}
		edit.SetList("endpoints", endpoints, left)
	})
}
