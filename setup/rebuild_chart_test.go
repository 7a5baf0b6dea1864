package setup

import (
	"bytes"
	"compress/flate"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"strings"
	"testing"

	"go.etcd.io/etcd/api/v3/mvccpb"

	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/storage/catalog"
)

// compress returns an object in the frame of Kubernetes 1.38.
func compress(object []byte) []byte {
	const header = "\x00k8s\x01"
	body := bytes.NewBuffer(binary.AppendUvarint(nil, uint64(len(object))))
	w, _ := flate.NewWriter(body, flate.BestCompression) // the level is valid
	_, _ = w.Write(object)                               // a buffer takes everything
	_ = w.Close()
	checksum := crc32.Checksum([]byte(header+body.String()), crc32.MakeTable(crc32.Castagnoli))
	return append(binary.LittleEndian.AppendUint32([]byte(header), checksum), body.Bytes()...)
}

// A command for the wrong release would install the chart over another application.
func TestFindChart(t *testing.T) {
	workload := func(release, mount string) *mvccpb.KeyValue {
		return &mvccpb.KeyValue{Value: fmt.Appendf(nil, `{"mountPath": %q, "metadata": {"annotations": `+
			`{"meta.helm.sh/release-name": %q, "meta.helm.sh/release-namespace": "db"}}}`, mount, release)}
	}
	own, web := workload("guard", podSigningMount), workload("web", "/data")
	compressed := &mvccpb.KeyValue{Value: compress(own.Value)}

	for name, c := range map[string]struct {
		workloads []*mvccpb.KeyValue
		want      string
	}{
		"one release":  {[]*mvccpb.KeyValue{web, own, own}, "guard deploy/helm/requorum -n db"},
		"compressed":   {[]*mvccpb.KeyValue{web, compressed}, "guard deploy/helm/requorum -n db"},
		"two releases": {[]*mvccpb.KeyValue{own, workload("second", podSigningMount)}, "RELEASE"},
		"without Helm": {[]*mvccpb.KeyValue{web, workload("", podSigningMount)}, "RELEASE"},
	} {
		got := DescribeChartUpgrade(FindChart(c.workloads), []config.Signer{"a", "b"})
		if !strings.Contains(got, "helm upgrade "+c.want) || !strings.HasSuffix(got, "--set 'signers={a,b}'") {
			t.Errorf("%s: got %s", name, got)
		}
	}
}

func TestChartIsBesideItsStatefulSet(t *testing.T) {
	stored := []byte(`{"config": {"clusters": {"etcd": {"statefulset": {"name": "db/etcd"}}}}}`)
	note := newRebuildNote(catalog.Manifest{Config: stored}, RecoveredKeys{})

	if got := DescribeChartUpgrade(kube.Release{Namespace: note.ChartNamespace}, nil); !strings.Contains(got, " -n db ") {
		t.Errorf("got %s", got)
	}
}
