package cluster

import "testing"

func TestRemoteDirIsNoStore(t *testing.T) {
	for store, isRefused := range map[string]bool{
		"ann@nas:/backups":             true,
		"ann@nas.example:backups":      true,
		"ann@[2001:db8::1]:/backups":   true,
		"192.0.2.1:/export":            true,
		"sftp:ann@nas:/backups":        true,
		"sftp://ann:secret@nas/backup": true,
		"./ann@nas:/backups":           false,
		"/mnt/ann@nas:/backups":        false,
		"ann@nas":                      false,
		"2026.11.22-05:55":             false,
		"s3://my.bucket/a@b:c":         false,
		"file:///mnt/ann@nas:/backups": false,
	} {
		source := Source{Stores: []string{store}}
		if err := source.CompleteURLs(); (err != nil) != isRefused {
			t.Errorf("%s has become %s: %v", store, source.Stores[0], err)
		}
	}
}
