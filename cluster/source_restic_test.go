package cluster

import (
	"errors"
	"testing"

	"github.com/requorum/requorum/cluster/exitcode"
)

func TestResticStoreLeadsToOurURL(t *testing.T) {
	for given, want := range map[string]string{
		"s3:http://minio:9000/backups":            "s3://backups?endpoint=http://minio:9000",
		"s3:https://me:secret@minio/backups/a/b/": "s3://backups/a/b?endpoint=https://minio",
		"s3:minio.example/backups":                "s3://backups?endpoint=https://minio.example",
		"s3:s3.eu-west-1.amazonaws.com/backups":   "s3://backups?region=eu-west-1",
		"s3:s3.amazonaws.com/backups/etcd":        "s3://backups/etcd",
		"s3:backups/etcd":                         "",
		"s3://backups.example/etcd":               "",
		"s3://backups?endpoint=http://minio:9000": "",
	} {
		err := (&Source{Stores: []string{given}}).CompleteURLs()
		got := ""
		if spelling, ok := errors.AsType[*StoreSpellingError](err); ok && exitcode.Of(err) == exitcode.Usage {
			got = spelling.Meant
		}
		if got != want {
			t.Errorf("%s leads to %q (%v), want %q", given, got, err, want)
		}
	}
}
