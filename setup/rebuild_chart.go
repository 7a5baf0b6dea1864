package setup

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage/catalog"
)

// This file finds the signing key of requorum's Helm chart, for an identity file that lacks it. If that fails too, the
// release of the chart must learn of a new key.

// Where the Helm chart and the manifests mount their Secrets.
const (
	podSecrets      = "/run/requorum/"
	podSigningMount = podSecrets + "signing"
	podSigningKey   = podSigningMount + "/"
)

// chartKeyEntry is the entry with the signing key in the chart's Secret.
const chartKeyEntry = "requorum-signing.key"

// readChartKeys returns what the Secrets in a backup have in the place of the chart's signing key.
func (r recovery) readChartKeys(ctx context.Context, m catalog.Manifest) ([][]byte, error) {
	finder, point, err := r.source.FindPointIn(ctx, r.repo, history.Request{At: m.ID, Whole: true, Installs: true})
	if err != nil {
		return nil, err
	}
	defer finder.Close()

	h := history.Load(ctx, r.repo) // without a listing, only Secrets that are not encrypted are read
	files, _, err := kube.LoadAllFiles(ctx, r.repo, kube.Ancestry(h.Lines, h.Snaps, m.ID))
	if err != nil {
		return nil, err
	}
	file, err := finder.Temp()
	if err != nil {
		return nil, err
	}
	db, err := history.Open(ctx, point, file, history.OpenOptions{Progress: finder.Progress,
		Select: dbfile.Select{Suffixes: []string{kube.ClusterMarker}}})
	if err != nil {
		return nil, err
	}

	prefix := cmp.Or(kube.FindPrefix(db.State.Index), kube.DefaultPrefix)
	state := dbfile.State{File: file, Revision: db.State.Revision}
	return kube.ReadSecretEntries(ctx, state, prefix, files.Keys(), chartKeyEntry)
}

// findChartNamespace returns the namespace of the StatefulSet in a stored configuration, or "". The chart protects only
// a set in the namespace of its release.
func findChartNamespace(stored json.RawMessage) (namespace string) {
	// The recovery reports a configuration that cannot be read.
	_, _ = config.Amend(stored, func(_, cluster map[string]any) {
		set, _ := cluster["statefulset"].(map[string]any)
		name, _ := set["name"].(string)
		namespace, _, _ = strings.Cut(name, "/")
	})
	return namespace
}

// FindChart returns the release whose pods have a signing key, among stored Deployments and CronJobs. It is empty
// unless there is exactly one.
func FindChart(workloads []*mvccpb.KeyValue) kube.Release {
	var releases []kube.Release
	for _, w := range workloads {
		value, _ := kube.Decompress(w.Value) // nil on error
		if !bytes.Contains(value, []byte(podSigningMount)) {
			continue
		}

		metadata, _ := kube.ReadMetadata(value) // without annotations, it is of no release
		release, isOfHelm := kube.ReleaseOf(metadata.Annotations)
		if isOfHelm && !slices.Contains(releases, release) {
			releases = append(releases, release)
		}
	}

	if len(releases) != 1 {
		return kube.Release{}
	}
	return releases[0]
}

// DescribeChartUpgrade returns a sentence and the command with which the Helm chart trusts these signers. Until then,
// its pod reports the backups of a new signer as those of an intruder. What is unknown of the release is empty.
func DescribeChartUpgrade(release kube.Release, signers []config.Signer) string {
	sentence := "Run this in your clone of requorum:"
	if release.Name == "" {
		sentence = "Run this in your clone of requorum, with the release that `helm list -A` shows:"
	}

	upgrade := message.QuoteCommand("helm", "upgrade", cmp.Or(release.Name, "RELEASE"), "deploy/helm/requorum",
		"-n", cmp.Or(release.Namespace, "NAMESPACE"), "--reuse-values", "--set",
		"signers={"+strings.Join(setting.Texts(signers), ",")+"}")
	return sentence + "\n    " + upgrade
}
