package e2e

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
	"github.com/requorum/requorum/internal/etcdtest/need"
	"github.com/requorum/requorum/storage"
	adapter "github.com/requorum/requorum/storage/s3"
	"github.com/requorum/requorum/storage/storagetest"
)

// A labServer is an S3 server of make lab-stores.
type labServer struct {
	storagetest.S3Server
	buckets int
}

// startLabServer starts ceph, or one of weed, rclone and minio from the directory in REQUORUM_LAB_STORES. Its endpoint
// has a host name of lab_names.sh.
func startLabServer(t *testing.T, name string) *labServer {
	t.Helper()
	need.Tier(t, need.Nightly)
	dir, data, port := t.TempDir(), t.TempDir(), func() string { return fmt.Sprint(etcdtest.FreePort(t)) }
	s := &labServer{Region: "us-east-1", AccessKey: "requorumtest",
		SecretKey: "requorumtestsecret"}
	own := port()
	s.Addr, s.Endpoint = "127.0.0.1:"+own, "http://"+name+".test:"+own
	s.Client = s.As(t, s.AccessKey, s.SecretKey)
	if name == "ceph" {
		s.startCeph(t)
		return s
	}

	programs := need.Provided(t, "REQUORUM_LAB_STORES")
	args := map[string][]string{
		"minio":  {"server", "--quiet", "--address", s.Addr, "--console-address", "127.0.0.1:" + port(), data},
		"rclone": {"serve", "s3", "--addr", s.Addr, "--auth-key", s.AccessKey + "," + s.SecretKey, data},
		"weed": {"server", "-s3", "-ip", "127.0.0.1", "-ip.bind", "127.0.0.1", "-master.telemetry=false", "-dir", data,
			"-master.volumeSizeLimitMB=64", "-volume.max=500", "-s3.port", own, "-s3.port.iceberg=0"},
	}[name]
	for _, flag := range []string{"master.port", "master.port.grpc", "volume.port", "volume.port.grpc", "filer.port",
		"filer.port.grpc", "s3.port.grpc"} {
		if name == "weed" {
			args = append(args, "-"+flag, port())
		}
	}
	env := append([]string{"env", "HOME=" + dir, "MINIO_UPDATE=off", "MINIO_ROOT_USER=" + s.AccessKey,
		"MINIO_ROOT_PASSWORD=" + s.SecretKey, "MINIO_KMS_SECRET_KEY=lab:" + strings.Repeat("A", 43) + "="},
		s.Environ()...)
	log := filepath.Join(dir, "log")
	server := etcdtest.NewProgram(t, log)
	server.Start(t, append(append(env, filepath.Join(programs, name)), args...)...)
	s.await(t, server, log)
	return s
}

// await returns when the server responds.
func (s *labServer) await(t *testing.T, server *etcdtest.Program, log string) {
	t.Helper()
	until(t, s.Endpoint+" to respond", func() bool {
		if !server.Running() {
			t.Fatalf("the server of %s has ended: %s", s.Endpoint, read(t, log))
		}
		_, err := s.Client.ListBuckets(t.Context(), nil)
		return err == nil
	})
}

// newBucket creates a bucket that is plain, versioned, lockable, or locked in the mode with this name.
func (s *labServer) newBucket(t *testing.T, kind string) string {
	t.Helper()
	s.buckets++
	name, locked := fmt.Sprint("bucket-", s.buckets), kind == "GOVERNANCE" || kind == "COMPLIANCE"
	_, err := s.Client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name,
		ObjectLockEnabledForBucket: new(locked || kind == "lockable")})
	if err == nil && kind == "versioned" {
		_, err = s.Client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{Bucket: &name,
			VersioningConfiguration: &types.VersioningConfiguration{Status: types.BucketVersioningStatusEnabled}})
	}
	if err != nil {
		t.Fatal(err)
	}
	if locked {
		lockEverything(t, s.Client, name, types.ObjectLockRetentionMode(kind))
	}
	return name
}

// newSite returns a site in a new bucket. Its backups are uploaded in parts.
func (s *labServer) newSite(t *testing.T, kind string) *site {
	t.Helper()
	site := newSite(t, siteOptions{etcd: etcdtest.Options{Members: 1}})
	site.bucket, site.env = s.newBucket(t, kind), s.Environ()
	site.throughS3(s.Endpoint)
	site.fill(15, 1<<20)
	return site
}

// deviations are the tests of the suite that a server fails. docs/reference/stores.md lists them.
var deviations = map[string]string{
	"weed Missing": "it returns a folder as an object", "weed Keys": "it takes a backslash for a slash",
	"rclone Missing": "it deletes a folder as an object",
	"rclone Exists":  "it overwrites", "rclone ConcurrentPuts": "it overwrites",
	"ceph ConcurrentPuts": "an upload in parts overwrites", "ceph versioned Exists": "it adds a version",
}

func TestLabStores(t *testing.T) {
	t.Parallel()
	for name, kinds := range map[string][]string{
		"weed": {"plain"}, "rclone": {"plain"}, "minio": {"plain", "versioned", "GOVERNANCE", "COMPLIANCE"},
		"ceph": {"plain", "versioned", "COMPLIANCE"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startLabServer(t, name)
			for _, kind := range kinds {
				locked := kind != "plain" && kind != "versioned"
				t.Run(kind+" life", func(t *testing.T) {
					s := server.newSite(t, kind)
					if s.live(func(string) {}, locked); locked {
						server.checkLocked(s)
					}
				})
				if locked { // the suite deletes
					continue
				}
				t.Run(kind+" suite", func(t *testing.T) {
					storagetest.Run(t, func(t *testing.T) storage.Store {
						test := path.Base(t.Name())
						if why := cmp.Or(deviations[name+" "+test], deviations[name+" "+kind+" "+test]); why != "" {
							t.Skip(why)
						}
						s, err := adapter.New(t.Context(), adapter.Options{Bucket: server.newBucket(t, kind), Prefix: "etcd",
							Endpoint: server.Endpoint, AccessKeyID: server.AccessKey, SecretAccessKey: server.SecretKey})
						if err != nil {
							t.Fatal(err)
						}
						return s
					})
				})
			}
		})
	}
}

// roles are the policies of deploy/iam.
var roles = []string{"backup", "verify", "retention", "restore"}

// shippedPolicies returns the function that fills in the policy of a role.
func (s *site) shippedPolicies(prefix string) func(role string) string {
	return func(role string) string {
		return strings.NewReplacer("BUCKET", s.bucket, "PREFIX/", prefix, " ", "", "\n", "").
			Replace(string(read(s.t, "../deploy/iam/"+role+".json")))
	}
}

// usualPolicy returns a function that gives every role the usual rights, and further statements.
func (s *site) usualPolicy(further ...any) func(role string) string {
	policy, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": append(further, map[string]any{
		"Effect": "Allow", "Action": usualRights,
		"Resource": []string{"arn:aws:s3:::" + s.bucket, "arn:aws:s3:::" + s.bucket + "/*"}})})
	if err != nil {
		s.t.Fatal(err)
	}
	return func(string) string { return string(policy) }
}

// grantOnMinIO returns the function that gives the site a session with the policy of a role.
func (s *labServer) grantOnMinIO(site *site, policyOf func(role string) string) (as func(role string)) {
	client := sts.New(sts.Options{Region: s.Region, BaseEndpoint: &s.Endpoint,
		Credentials: s.Client.Options().Credentials})
	return func(role string) {
		out, err := client.AssumeRole(site.t.Context(), &sts.AssumeRoleInput{Policy: new(policyOf(role)),
			RoleArn: aws.String("arn:aws:iam::000000000000:role/" + role), RoleSessionName: &role})
		if err != nil {
			site.t.Fatal(err)
		}
		site.env = append(s.Environ(), "AWS_ACCESS_KEY_ID="+*out.Credentials.AccessKeyId,
			"AWS_SECRET_ACCESS_KEY="+*out.Credentials.SecretAccessKey, "AWS_SESSION_TOKEN="+*out.Credentials.SessionToken)
	}
}

// Each policy of deploy/iam is enough for its job, also in a store without a prefix. So are the usual rights.
func TestLabStoresPolicies(t *testing.T) {
	t.Parallel()
	for name, grant := range map[string]func(*labServer, *site, func(string) string) func(string){
		"minio": (*labServer).grantOnMinIO, "ceph": (*labServer).grantOnCeph,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := startLabServer(t, name)
			for _, kind := range []string{"plain", "versioned", "COMPLIANCE", "lockable", "no prefix"} {
				t.Run(kind, func(t *testing.T) {
					s, prefix := server.newSite(t, kind), "etcd/"
					if kind == "no prefix" {
						s.store, prefix = strings.Replace(s.store, "prefix: etcd, ", "", 1), ""
					}
					if kind == "lockable" {
						s.lockIn(server.S3Server, s.bucket, "1d")
						key := s.run("keygen", "--signing", "-f", "sign.key").Exits(t, command.ExitOK).Stdout
						s.cluster = fmt.Sprintf("    signing_key_file: sign.key\n    signers: [%q]\n", strings.TrimSpace(key))
					}

					isLocked := kind == "COMPLIANCE" || kind == "lockable"
					s.live(grant(server, s, s.shippedPolicies(prefix)), isLocked)
					if isLocked {
						server.checkLocked(s)
					}
				})
			}

			t.Run("usual rights", func(t *testing.T) {
				s := server.newSite(t, "plain")
				as := grant(server, s, s.usualPolicy())
				as("backup")
				s.initWithUsualRights(server.Endpoint)
				s.live(as, false)
			})
		})
	}
}

// checkLocked checks that the server refuses to delete the database of each backup, and that some have several parts.
// It leaves out the backup that serve may be taking, because Ceph gets the lock only after the upload.
func (s *labServer) checkLocked(site *site) {
	t, backups := site.t, site.list()
	t.Helper()
	out, err := s.Client.ListObjectVersions(t.Context(), &s3.ListObjectVersionsInput{Bucket: &site.bucket})
	if err != nil {
		t.Fatal(err)
	}

	inParts := 0
	for _, b := range backups {
		i := slices.IndexFunc(out.Versions, func(v types.ObjectVersion) bool {
			return strings.Contains(*v.Key, b.ID+"/db.zst")
		})
		if i < 0 {
			t.Fatalf("backup %s has no database", b.ID)
		}
		db := out.Versions[i]
		if strings.Contains(*db.ETag, "-") {
			inParts++
		}
		_, err := s.Client.DeleteObject(t.Context(),
			&s3.DeleteObjectInput{Bucket: &site.bucket, Key: db.Key, VersionId: db.VersionId})
		refusal, ok := errors.AsType[*awshttp.ResponseError](err)
		if !ok || refusal.HTTPStatusCode()/100 != 4 {
			t.Errorf("the deletion of %s was not refused: %v", *db.Key, err)
		}
	}
	if inParts == 0 {
		t.Error("no database was uploaded in parts")
	}
}

// A policy that demands server-side encryption lets a backup of several parts pass, and a denial names the setting.
func TestLabStoresEncryption(t *testing.T) {
	t.Parallel()
	server := startLabServer(t, "minio")
	s := server.newSite(t, "plain")
	plain := s.store
	for _, sse := range []string{"AES256", "aws:kms"} {
		server.grantOnMinIO(s, s.usualPolicy(map[string]any{
			"Effect": "Deny", "Action": []string{"s3:PutObject"}, "Resource": []string{"arn:aws:s3:::" + s.bucket + "/*"},
			"Condition": map[string]any{"StringNotEquals": map[string]string{"s3:x-amz-server-side-encryption": sse}},
		}))("backup")
		s.store = plain
		s.configure()
		s.run("config", "check").Exits(t, command.ExitUsage, "set sse")

		s.store = strings.Replace(plain, "}}", fmt.Sprintf(", sse: %q}}", sse), 1)
		s.configure()
		s.run("verify", "dcs", s.backup().ID).Exits(t, command.ExitOK)

		server.grantOnMinIO(s, s.shippedPolicies("etcd/"))("backup")
		s.backup()
	}
}

// config check and expire report a quota that is used up, with the command that makes room.
func TestLabStoresQuota(t *testing.T) {
	t.Parallel()
	server := startLabServer(t, "minio")
	s := server.newSite(t, "plain")
	s.cluster = "    retention: {last: 1, minimum: 1}\n"
	s.configure()
	pause(s.backup())
	s.backup()
	const quota = `{"quota": 1, "size": 1, "quotatype": "hard"}`
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPut,
		server.Endpoint+"/minio/admin/v3/set-bucket-quota?bucket="+s.bucket, strings.NewReader(quota))
	if err != nil {
		t.Fatal(err)
	}
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(quota)))
	request.Header.Set("X-Amz-Content-Sha256", hash)
	keys := aws.Credentials{AccessKeyID: server.AccessKey, SecretAccessKey: server.SecretKey}
	if err := signer.NewSigner().SignHTTP(t.Context(), keys, request, hash, "s3", server.Region, time.Now()); err != nil {
		t.Fatal(err)
	}
	answer, err := http.DefaultClient.Do(request)
	if err != nil || answer.Body.Close() != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("set the quota: %v, %v", answer, err)
	}
	s.run("config", "check").Exits(t, command.ExitUsage, "no space", "--now")
	s.run("expire", "dcs").Exits(t, command.ExitPartly, "no space", "--now")
	s.run("expire", "dcs", "--now", "--yes").Exits(t, command.ExitOK, "deleted")
	if left := s.list(); len(left) != 1 {
		t.Errorf("expire --now has left %+v", left)
	}
}
