package backups

import (
	"context"
	"fmt"
	"strings"
	"time"
	"unicode"

	"github.com/spf13/cobra"

	"github.com/requorum/requorum/backup"
	"github.com/requorum/requorum/cluster/states"
	"github.com/requorum/requorum/cmd/requorum/internal/cli"
	"github.com/requorum/requorum/cmd/requorum/internal/wiring"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage/catalog"
)

type showFlags struct {
	from          wiring.SourceFlags
	sizes, values bool
}

func NewShowCommand(env *wiring.Env) *cobra.Command {
	var f showFlags
	cmd := &cobra.Command{
		Use:        "show [CLUSTER] [ID]",
		SuggestFor: []string{"info", "describe", "inspect"},
		Short:      "Show what one backup contains, and how it was checked",
		Long: `Shows the details of one backup. "requorum get" prints its keys.

ID is an id or a unique prefix of one, "latest" (the default), a revision, or a moment such as "2h ago",
"15:10" or 2026-11-22T05:55:00Z (the last backup at or before it). -v adds the checksums.`,
		Args: env.ClusterAndOptional,
		RunE: func(cmd *cobra.Command, args []string) error {
			return runShow(cmd.Context(), env, f, args[0], append(args, "latest")[1])
		},
	}
	cmd.Flags().BoolVar(&f.sizes, "sizes", false,
		"download it, and show what fills etcd: the largest prefixes and the most rewritten keys")
	cmd.Flags().BoolVar(&f.values, "values", false, "also show the beginnings of the values of leased keys")
	f.from.AddFile(cmd)
	f.from.AddStores(cmd)
	f.from.AddIdentity(cmd)
	f.from.AddSpool(cmd)
	return cmd
}

func runShow(ctx context.Context, env *wiring.Env, f showFlags, name, ref string) error {
	c, err := env.ClusterToRead(&f.from, name)
	switch {
	case err != nil:
		return err
	case c.File != nil && ref != "latest":
		return message.Usage("either %s or --from", ref)
	case c.File != nil && f.sizes:
		return showSizes(ctx, env.App, c, "")
	case c.File != nil:
		return showFile(ctx, env.App, c)
	case f.sizes:
		return showSizes(ctx, env.App, c, ref)
	}

	d, err := states.Describe(ctx, c, states.DescribeRequest{Backup: ref, Values: f.values})
	if err != nil {
		return err
	}
	if env.JSON() {
		out := struct {
			catalog.Manifest
			AgentFacts *catalog.Facts       `json:"agent_facts,omitempty"`
			Drill      *backup.DrillVerdict `json:"drill"`
		}{Manifest: d.Manifest, Drill: d.Drill}
		if d.FactsErr == nil {
			out.AgentFacts = &d.Facts
		}
		return env.PrintJSON(out)
	}
	showManifest(env.App, d.Backup, d.Manifest, d.Drill)
	if d.FactsErr != nil {
		env.PrintNote("its clients and leased keys cannot be shown: %v", d.FactsErr)
		return nil
	}
	showFacts(env.App, d.Facts)
	return nil
}

func describeRevision(revision, compactRevision, keys int64, leases int) string {
	compacted := "never compacted"
	if compactRevision > 0 {
		compacted = fmt.Sprint("compacted at ", compactRevision)
	}
	return fmt.Sprintf("%d, %s, %s, %s", revision, compacted, catalog.Count(keys, "key"), catalog.Count(leases, "lease"))
}

func showManifest(a *cli.App, snap catalog.Snapshot, m catalog.Manifest, drill *backup.DrillVerdict) {
	line := func(name, format string, args ...any) {
		message.SafeLinef(a.Out, "%-14s %s", name, strings.TrimSpace(fmt.Sprintf(format, args...)))
	}

	name := m.ID + " of cluster " + m.Cluster
	if a.IsDetailed() {
		name += ", line " + m.Line
	}
	line("backup", "%s", name)
	line("taken", "%s (%s ago), source %s", m.Time.Format(time.RFC3339), cli.AgeOf(time.Now(), m.Time), m.Source)
	line("revision", "%s", describeRevision(m.Revision, m.CompactRevision, m.Keys, m.Leases))
	line("cluster id", "%s, raft term %d", cli.OrUnknown(m.ClusterID), m.RaftTerm)
	if m.Member != nil {
		line("member", "%s at %s, etcd %s", m.Member.Name, m.Member.Endpoint, cli.OrUnknown(m.Member.ServerVersion))
	}
	for _, member := range m.Members {
		line("", "%s %s %s", member.ID, member.Name, strings.Join(member.PeerURLs, ","))
	}
	line("size", "%s raw, %s stored in %s, codec %s",
		catalog.Size(m.Data.Bytes), catalog.Size(storedBytes(m)), strings.Join(snap.Stores, ", "), m.Codec)
	if a.IsDetailed() {
		line("sha256", "%s raw", m.Data.SHA256)
		line("", "%s stored", m.Data.StoredSHA256)
		line("hashkv", "%08x at revision %d", m.HashKV.Hash, m.HashKV.Revision)
	}
	for _, path := range m.Files {
		line("file", "%s", path)
	}
	for _, p := range m.Proofs {
		switch {
		case p.OK && !a.IsDetailed():
			line("check", "ok  %s", p.Name)
		case p.OK:
			line("check", "ok  %s (%s) %s", p.Name, message.PlainName(p.Where), p.Detail)
		default: // early manifests have what could not be compared; what differed was never stored
			line("not proven", "%s: %s", p.Name, p.Detail)
		}
	}
	if c := m.Comparison; c != nil && c.Failure == "" {
		line("check", "ok  same data on %d members at %s", len(c.Agreed), c.Time.Format(time.RFC3339))
	} else if c != nil && len(m.Members) > 1 {
		line("not compared", "%s", c.Failure)
	}
	for _, w := range m.Warnings {
		line("warning", "%s", w)
	}
	if m.SealedWarnings > 0 {
		line("warning", "%s, which only the key of the backup shows", catalog.Count(m.SealedWarnings, "warning"))
	}
	switch {
	case snap.Failed():
		line("status", "FAILED at %s", snap.FailedAt.Format(time.RFC3339))
	case len(snap.Damaged) > 0:
		line("status", "DAMAGED in store %s", strings.Join(snap.Damaged, " and "))
	case !snap.VerifiedAt.IsZero():
		line("status", "verified at %s", snap.VerifiedAt.Format(time.RFC3339))
	default:
		line("status", "checked when it was taken; not verified in the store since then")
	}
	switch {
	case drill == nil:
		line("drill", "not restored in a drill yet")
	case drill.OK:
		line("drill", "restored in %s at %s", drill.ID, drill.Time.Format(time.RFC3339))
	default:
		line("drill", "FAILED in %s at %s: %s", drill.ID, drill.Time.Format(time.RFC3339), cli.OrUnknown(drill.Why))
	}
}

func showFacts(a *cli.App, f catalog.Facts) {
	for _, g := range f.Leased {
		owner := g.Agent
		if owner == "" {
			owner = "no configured agent"
		}
		ttl := fmt.Sprintf("%d s", g.TTLMin)
		if g.TTLMax != g.TTLMin {
			ttl = fmt.Sprintf("%d to %d s", g.TTLMin, g.TTLMax)
		}
		message.SafeLinef(a.Out, "%-14s %s below %s, TTL %s, %s",
			"leased", catalog.Count(g.Count, "key"), g.Prefix, ttl, owner)
		showLeasedKeys(a, g)
	}
	for _, agent := range f.Agents {
		if strings.TrimSpace(string(agent.Data)) == "[]" {
			if a.IsDetailed() {
				message.SafeLinef(a.Out, "%-14s %s: no keys in this backup", "agent", agent.Name)
			}
			continue
		}
		message.SafeLinef(a.Out, "%-14s %s", "agent", agent.Name)
		message.Outline(a.Out, strings.Repeat(" ", 17), agent.Data)
	}
}

// fewLeasedKeys is the number of keys that the default output lists for each prefix.
const fewLeasedKeys = 5

func showLeasedKeys(a *cli.App, g catalog.LeasedPrefix) {
	shown := g.Owners
	if !a.IsDetailed() {
		shown = shown[:min(len(shown), fewLeasedKeys)]
	}
	for _, k := range shown {
		value := cli.Shorten(k.Value, 60)
		if strings.ContainsFunc(value, isBinary) {
			value = "<binary>"
		}
		if value != "" {
			value = " = " + value
		}
		message.SafeLinef(a.Out, "%-14s   %s%s (lease %s)", "", k.Key, value, k.Lease)
	}
	if more := g.Truncated + len(g.Owners) - len(shown); more > 0 {
		message.SafeLinef(a.Out, "%-14s   and %d more", "", more)
	}
}

// isBinary reports whether a character is no part of a text. Backups record invalid UTF-8 as U+FFFD.
func isBinary(r rune) bool {
	return r == unicode.ReplacementChar || unicode.IsControl(r) && !unicode.IsSpace(r)
}
