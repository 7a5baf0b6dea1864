package backups

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/internal/etcd"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

// shownFile is the JSON contract of show --from.
type shownFile struct {
	File            string           `json:"file"`
	Revision        int64            `json:"revision"`
	CompactRevision int64            `json:"compact_revision"`
	Keys            int64            `json:"keys"`
	Leases          int              `json:"leases"`
	Bytes           int64            `json:"db_bytes"`
	StorageVersion  string           `json:"storage_version,omitempty"`
	Members         []catalog.Member `json:"members"`
}

// showFile prints what the snapshot file of a cluster contains.
func showFile(ctx context.Context, a *cli.App, c *cluster.Cluster) error {
	r, err := states.DescribeFile(ctx, c)
	if err != nil {
		return err
	}

	file := shownFile{File: c.File.ID, Revision: r.Revision, CompactRevision: max(0, r.CompactRevision), Keys: r.Keys,
		Leases: r.Leases, Bytes: r.Size, StorageVersion: r.StorageVersion, Members: []catalog.Member{}}
	for _, m := range r.Members {
		file.Members = append(file.Members,
			catalog.Member{ID: etcd.HexID(m.ID), Name: m.Name, PeerURLs: m.PeerURLs, ClientURLs: m.ClientURLs})
	}
	if a.JSON() {
		return a.PrintJSON(file)
	}

	line := func(name, value string) { message.SafeLinef(a.Out, "%-14s %s", name, value) }
	if c.File.Extracted.IsKeyList { // the rest would describe the database that was built from it
		line("file", file.File)
		line("revision", fmt.Sprintf("%d, %s", file.Revision, catalog.Count(file.Keys, "key")))
		return nil
	}
	line("file", file.File+", "+catalog.Size(file.Bytes))
	line("revision", describeRevision(file.Revision, file.CompactRevision, file.Keys, file.Leases))
	line("etcd", cmp.Or(strings.TrimSuffix(file.StorageVersion, ".0"), "3.5 or older"))
	for _, m := range file.Members {
		line("member", m.ID+" "+m.Name+" "+strings.Join(m.PeerURLs, ","))
	}
	return nil
}
