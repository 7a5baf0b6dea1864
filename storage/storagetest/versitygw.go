package storagetest

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/need"
)

// S3Options configure an S3 server.
type S3Options struct {
	TLS bool // https with a new certificate authority, see S3Server.CA
}

// S3Server is a running S3 server on loopback with one privileged user.
type S3Server struct {
	Endpoint  string // http://127.0.0.1:PORT or https://…
	Addr      string // 127.0.0.1:PORT
	Region    string
	AccessKey string
	SecretKey string
	CA        string // PEM file; "" without TLS
	Data      string // directory of the server, with one subdirectory for each bucket

	Client *s3.Client // client of the privileged user, for the preparations of a test

	binary  string
	buckets *atomic.Int64
}

// StartS3 starts an S3 server that ends with the test. The server is versitygw, which stores objects in a directory and
// supports credentials, checksums, conditions, versions and locks as S3 does.
//
// The first test builds the program, which takes a few minutes, and stores it in the cache of test programs. With
// -short, StartS3 skips the test.
func StartS3(t testing.TB, o S3Options) S3Server {
	t.Helper()
	need.Tier(t, need.Test)
	binary := etcdtest.Binary(t, "versitygw", etcdtest.VersityGW)
	dir := t.TempDir()
	s := S3Server{
		Region: "us-east-1", AccessKey: "requorumtest", SecretKey: "requorumtestsecret",
		Data:   filepath.Join(dir, "data"),
		binary: binary, buckets: new(atomic.Int64),
	}
	for _, sub := range []string{"data", "versions", "iam"} {
		if err := os.Mkdir(filepath.Join(dir, sub), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s.Addr = fmt.Sprintf("127.0.0.1:%d", etcdtest.FreePort(t))
	args := []string{
		"-q", "--keep-alive", "--port", s.Addr, "--access", s.AccessKey, "--secret", s.SecretKey,
		"--iam-dir", filepath.Join(dir, "iam"),
	}
	s.Endpoint = "http://" + s.Addr
	if o.TLS {
		certs := etcdtest.NewCerts(t, dir)
		args = append(args, "--cert", certs.Server.Cert, "--key", certs.Server.Key)
		s.Endpoint, s.CA = "https://"+s.Addr, certs.CA
	}
	args = append(args, "posix", "--versioning-dir", filepath.Join(dir, "versions"), s.Data)
	log := filepath.Join(dir, "versitygw.log")
	output := func() []byte {
		text, err := os.ReadFile(log)
		if err != nil {
			return []byte(err.Error())
		}
		return text
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("output of the S3 server:\n%s", output())
		}
	})
	// NewProgram starts the server from its own thread. The server ends with the thread that started it, and other
	// threads can end during the test.
	server := etcdtest.NewProgram(t, log)
	server.Start(t, append([]string{binary}, args...)...)
	const startTimeout = 3 * time.Minute // long, because test machines are busy
	deadline := time.Now().Add(startTimeout)
	for {
		if c, err := net.Dial("tcp", s.Addr); err == nil {
			c.Close()
			break
		}
		if !server.Running() {
			t.Fatalf("the S3 server ended during its start:\n%s", output())
		}
		if time.Now().After(deadline) {
			t.Fatalf("the S3 server does not listen after %v", startTimeout)
		}
		time.Sleep(20 * time.Millisecond)
	}
	s.Client = s.As(t, s.AccessKey, s.SecretKey)
	return s
}

// As returns a client of the server for a user.
func (s S3Server) As(t testing.TB, access, secret string) *s3.Client {
	t.Helper()
	o := s3.Options{
		Region: s.Region, BaseEndpoint: &s.Endpoint, UsePathStyle: true,
		Credentials: credentials.NewStaticCredentialsProvider(access, secret, ""),
	}
	if s.CA != "" {
		o.HTTPClient = newHTTPClient(t, s.CA)
	}
	return s3.New(o)
}

// Bucket creates an empty bucket and returns its name.
func (s S3Server) Bucket(t testing.TB) string { return s.bucket(t, false) }

// LockedBucket creates an empty bucket with versions and object lock, but without a default retention.
func (s S3Server) LockedBucket(t testing.TB) string { return s.bucket(t, true) }

func (s S3Server) bucket(t testing.TB, lock bool) string {
	t.Helper()
	name := fmt.Sprintf("bucket-%d", s.buckets.Add(1))
	_, err := s.Client.CreateBucket(t.Context(), &s3.CreateBucketInput{Bucket: &name,
		ObjectLockEnabledForBucket: &lock})
	if err != nil {
		t.Fatalf("create a bucket: %v", err)
	}
	return name
}

// VersionedBucket creates an empty bucket with versions.
func (s S3Server) VersionedBucket(t testing.TB) string {
	t.Helper()
	name := s.bucket(t, false)
	_, err := s.Client.PutBucketVersioning(t.Context(), &s3.PutBucketVersioningInput{
		Bucket: &name, VersioningConfiguration: &types.VersioningConfiguration{
			Status: types.BucketVersioningStatusEnabled},
	})
	if err != nil {
		t.Fatalf("enable versions: %v", err)
	}
	return name
}

// URL returns the store URL of a bucket. The credentials come from the environment, see [S3Server.Setenv].
func (s S3Server) URL(bucket string) string {
	q := url.Values{"endpoint": {s.Endpoint}, "path_style": {"true"}, "region": {s.Region}}
	if s.CA != "" {
		q.Set("ca", s.CA)
	}
	return "s3://" + bucket + "?" + q.Encode()
}

// Environ returns environment variables with which the SDK finds only the credentials of the privileged user.
func (s S3Server) Environ() []string {
	return []string{
		"AWS_ACCESS_KEY_ID=" + s.AccessKey, "AWS_SECRET_ACCESS_KEY=" + s.SecretKey, "AWS_SESSION_TOKEN=",
		"AWS_PROFILE=",
		"AWS_CONFIG_FILE=" + os.DevNull, "AWS_SHARED_CREDENTIALS_FILE=" + os.DevNull, "AWS_EC2_METADATA_DISABLED=true",
		"AWS_REGION=", "AWS_ENDPOINT_URL=",
	}
}

// Setenv sets the variables of [S3Server.Environ] for the test.
func (s S3Server) Setenv(t *testing.T) {
	t.Helper()
	for _, kv := range s.Environ() {
		name, value, _ := strings.Cut(kv, "=")
		t.Setenv(name, value)
	}
}

// User creates a user who can do only the given actions, such as "s3:PutObject", on a bucket and its objects.
func (s S3Server) User(t testing.TB, bucket string, actions ...string) (access, secret string) {
	t.Helper()
	access, secret = fmt.Sprintf("user-%d", s.buckets.Add(1)), "secretofauser"
	args := []string{
		"admin", "--allow-insecure", "--access", s.AccessKey, "--secret", s.SecretKey, "--endpoint-url", s.Endpoint,
		"create-user", "--access", access, "--secret", secret, "--role", "user",
	}
	if out, err := exec.CommandContext(t.Context(), s.binary, args...).CombinedOutput(); err != nil {
		t.Fatalf("create a user: %v\n%s", err, out)
	}
	policy, err := json.Marshal(map[string]any{"Version": "2012-10-17", "Statement": []any{map[string]any{
		"Effect": "Allow", "Principal": access, "Action": actions,
		"Resource": []string{"arn:aws:s3:::" + bucket, "arn:aws:s3:::" + bucket + "/*"},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	input := &s3.PutBucketPolicyInput{Bucket: &bucket, Policy: aws.String(string(policy))}
	if _, err := s.Client.PutBucketPolicy(t.Context(), input); err != nil {
		t.Fatalf("set the bucket's policy: %v", err)
	}
	return access, secret
}

// newHTTPClient returns a client that trusts the certificate authority in the PEM file ca.
func newHTTPClient(t testing.TB, ca string) *http.Client {
	t.Helper()
	pem, err := os.ReadFile(ca)
	if err != nil {
		t.Fatal(err)
	}
	pool := x509.NewCertPool()
	pool.AppendCertsFromPEM(pem)
	return &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: pool}}}
}
