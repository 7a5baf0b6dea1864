package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// Backups need only the rights to put and to list objects. So an attacker on the backup machine cannot read or delete
// backups.
func TestPutAndListAreEnough(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true})
	s.fill(4000, 5000) // more than one part
	access, secret := s.s3.User(t, s.bucket, "s3:PutObject", "s3:ListBucket")
	all := s.env
	s.env = append(slices.Clone(all), "AWS_ACCESS_KEY_ID="+access, "AWS_SECRET_ACCESS_KEY="+secret)
	first := s.backup()
	second := s.backup()
	if first.Line != second.Line {
		t.Errorf("lines %s and %s", first.Line, second.Line)
	}
	if len(second.Alerts) != 1 || !strings.Contains(second.Alerts[0], "may not read the objects under lines/") {
		t.Errorf("what cannot be noticed without reading is not told, or something else is: %q", second.Alerts)
	}
	s.run("list", "dcs").Exits(t, command.ExitOK, first.ID, second.ID)
	var checked struct{ Readiness []struct{ Ready bool } }
	s.run("-o", "json", "config", "check").Exits(t, command.ExitOK, "s3:GetObject").Decode(t, &checked)
	if len(checked.Readiness) != 1 || checked.Readiness[0].Ready {
		t.Errorf("without a read, a restore is not proven: %+v", checked)
	}
	s.env = all
	s.run("verify", "dcs", "--all").Exits(t, command.ExitOK)
}

// expire reports and keeps a backup that is protected by the bucket's object lock, and succeeds.
func TestLockedBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}, s3: true, cluster: "    retention: {last: 1, " +
		"minimum: 1, delete_after: 0s}\n"})
	s.bucket = s.s3.LockedBucket(t)
	s.throughS3(s.s3.Endpoint)
	s.configure()
	s.fill(50, 200)
	locked := s.backup()
	until := time.Now().Add(time.Hour)
	for _, key := range s.snapshots() {
		_, err := s.s3.Client.PutObjectRetention(t.Context(), &s3.PutObjectRetentionInput{Bucket: &s.bucket, Key: &key,
			Retention: &types.ObjectLockRetention{Mode: types.ObjectLockRetentionModeCompliance,
				RetainUntilDate: &until}})
		if err != nil {
			t.Fatal(err)
		}
	}
	pause(locked)
	s.backup()
	s.run("expire", "dcs").Exits(t, command.ExitOK, "LOCKED", locked.ID)
	if all := s.list(); len(all) != 2 {
		t.Errorf("list shows %+v", all)
	}
	s.run("verify", "dcs", locked.ID).Exits(t, command.ExitOK)

	held := s.backup() // a legal hold on only the database keeps the manifest too
	for _, key := range s.snapshots() {
		if strings.Contains(key, held.ID+"/db.") {
			_, err := s.s3.Client.PutObjectLegalHold(t.Context(), &s3.PutObjectLegalHoldInput{Bucket: &s.bucket, Key: &key,
				LegalHold: &types.ObjectLockLegalHold{Status: types.ObjectLockLegalHoldStatusOn}})
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	pause(held)
	s.backup()
	s.run("expire", "dcs").Exits(t, command.ExitOK)
	s.run("verify", "dcs", held.ID).Exits(t, command.ExitOK)
	for _, key := range s.snapshots() {
		if strings.HasPrefix(key, "upload of ") {
			t.Errorf("%s is left", key)
		}
	}
}
