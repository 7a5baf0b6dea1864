package s3

import (
	"errors"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/storagetest"
)

func options(server storagetest.S3Server, bucket string) Options {
	return Options{Bucket: bucket, Region: server.Region, Endpoint: server.Endpoint, PathStyle: true, CA: server.CA,
		AccessKeyID: server.AccessKey, SecretAccessKey: server.SecretKey}
}

// opened is a store as users get it.
func opened(t *testing.T, o Options) storage.Store {
	t.Helper()
	s, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// adjusted is a store whose requests a test takes a hand in.
func adjusted(t *testing.T, o Options, adjust ...func(*s3.Options)) *Store {
	t.Helper()
	s, err := open(t.Context(), o, adjust...)
	if err != nil {
		t.Fatal(err)
	}
	s.retry.Wait, s.retry.MaxWait, s.retry.Busy = 1, 1, 1 // nanoseconds: tests need not be patient
	return s
}

// doer is an HTTP client that is a function of the one in its place.
type doer func(*http.Request) (*http.Response, error)

func (d doer) Do(r *http.Request) (*http.Response, error) { return d(r) }

// through puts f between the store and its HTTP client.
func through(f func(next s3.HTTPClient, r *http.Request) (*http.Response, error)) func(*s3.Options) {
	return func(o *s3.Options) {
		next := o.HTTPClient
		o.HTTPClient = doer(func(r *http.Request) (*http.Response, error) { return f(next, r) })
	}
}

func TestStore(t *testing.T) {
	t.Parallel()
	server := storagetest.StartS3(t, storagetest.S3Options{})
	t.Run("Plain", func(t *testing.T) {
		storagetest.Run(t, func(t *testing.T) storage.Store { return opened(t, options(server, server.Bucket(t))) })
	})
	t.Run("VersionedWithPrefix", func(t *testing.T) {
		storagetest.Run(t, func(t *testing.T) storage.Store {
			o := options(server, server.VersionedBucket(t))
			o.Prefix = "team/etcd"
			return opened(t, o)
		})
	})
}

func TestTLS(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{TLS: true})
	bucket := server.Bucket(t)
	s := opened(t, options(server, bucket))
	for _, size := range []int{0, 10, 1 << 20, 13 << 20} {
		data := storagetest.Bytes(size, 1)
		key := "tls/" + strings.Repeat("x", size%7+1)
		if o := storagetest.Put(t, s, key, data); o.Checksum != checksumOf(newChecksum().of(data)) {
			t.Errorf("%d bytes: the server vouched for %q", size, o.Checksum)
		}
		if got := storagetest.Get(t, s, key, 0); string(got) != string(data) {
			t.Errorf("%d bytes came back as %d others", size, len(got))
		}
		if err := s.Delete(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	o := options(server, bucket)
	o.CA = ""
	for _, err := range opened(t, o).List(t.Context(), "", "") {
		if !errors.Is(err, storage.ErrCertificate) || !strings.Contains(err.Error(), "as ca") {
			t.Errorf("without the authority: %v, want ErrCertificate with advice", err)
		}
	}
	o.Endpoint = strings.Replace(o.Endpoint, "https", "http", 1)
	for _, err := range opened(t, o).List(t.Context(), "", "") {
		if !storage.Permanent(err) || !strings.Contains(err.Error(), "write the endpoint with https://") {
			t.Errorf("plain HTTP to a TLS server: %v, want the advice without another attempt", err)
		}
	}
}

func TestNew(t *testing.T) {
	noEnvironment(t)
	empty := filepath.Join(t.TempDir(), "empty.pem")
	if err := os.WriteFile(empty, []byte("nothing"), 0o600); err != nil {
		t.Fatal(err)
	}
	for want, o := range map[string]Options{
		"not a bucket's name":                      {Region: "x"},
		"one of them is missing":                   {Bucket: "b", Region: "x", AccessKeyID: "x"},
		"no such file":                             {Bucket: "b", Region: "x", CA: "/nowhere/ca.pem"},
		"holds no certificate":                     {Bucket: "b", Region: "x", CA: empty},
		"no region":                                {Bucket: "b"},
		"https://HOST:PORT":                        {Bucket: "b", Region: "x", Endpoint: "minio:9000"},
		"empty element":                            {Bucket: "b", Region: "x", Prefix: "a//b"},
		"AES256 or aws:kms":                        {Bucket: "b", Region: "x", SSE: "rot13"},
		"needs the server-side encryption aws:kms": {Bucket: "b", Region: "x", SSE: "AES256", KMSKey: "alias/x"},
		"nosuchprofile":                            {Bucket: "b", Region: "x", Profile: "nosuchprofile"},
	} {
		if _, err := New(t.Context(), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%+v: %v, want an error with %q", o, err, want)
		}
	}
}

// noEnvironment keeps the machine's own AWS configuration out of a test.
func noEnvironment(t *testing.T) {
	t.Helper()
	for name, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "", "AWS_SECRET_ACCESS_KEY": "", "AWS_SESSION_TOKEN": "", "AWS_PROFILE": "",
		"AWS_REGION": "", "AWS_DEFAULT_REGION": "",
		"AWS_CONFIG_FILE": os.DevNull, "AWS_SHARED_CREDENTIALS_FILE": os.DevNull, "AWS_EC2_METADATA_DISABLED": "true",
		"AWS_ENDPOINT_URL": "", "AWS_ENDPOINT_URL_S3": "",
	} {
		t.Setenv(name, value)
	}
}

// The default chain: a profile of the shared files, then the environment.
func TestCredentials(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	bucket := server.Bucket(t)
	noEnvironment(t)
	dir := t.TempDir()
	shared := filepath.Join(dir, "credentials")
	renew := func(key string) {
		if err := os.WriteFile(shared, []byte("[ops]\naws_access_key_id = "+key+"\naws_secret_access_key = "+
			server.SecretKey+"\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	renew("expired")
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", shared)
	o := Options{Bucket: bucket, Region: server.Region, Endpoint: server.Endpoint, PathStyle: true, Profile: "ops"}
	running := opened(t, o)
	if err := storage.Probe(t.Context(), running, 0); !errors.Is(err, storage.ErrAccessKey) {
		t.Errorf("with the old key: %v", err)
	}
	renew(server.AccessKey)
	storagetest.Put(t, running, "by/profile", []byte("x"))

	o.Profile = ""
	_, err := opened(t, o).Put(t.Context(), "by/nothing", strings.NewReader("x"))
	if !errors.Is(err, storage.ErrNoCredentials) || !strings.Contains(err.Error(), "AWS_ACCESS_KEY_ID") {
		t.Errorf("without credentials: %v, want ErrNoCredentials with advice", err)
	}

	server.Setenv(t)
	s := opened(t, o)
	storagetest.Put(t, s, "by/environment", []byte("x"))
	if got := storagetest.Keys(t, s, "", ""); len(got) != 2 {
		t.Errorf("stored: %q", got)
	}
}

// The probe meets what a Put would meet, where a Put would meet it, and leaves nothing.
func TestProbe(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	o := options(server, server.Bucket(t))
	o.Prefix = "team/etcd"
	var asked []string
	s := adjusted(t, o, through(func(next s3.HTTPClient, r *http.Request) (*http.Response, error) {
		asked = append(asked, step(r)+" "+r.URL.Path)
		return next.Do(r)
	}))
	if err := storage.Probe(t.Context(), storage.Retry(storage.Prefix(s, o.Prefix),
		storage.RetryOptions{}), 0); err != nil {
		t.Error(err)
	}
	for _, request := range asked {
		if !strings.HasSuffix(request, "/team/etcd/"+storage.ProbeKey) {
			t.Errorf("probed outside the prefix: %s", request)
		}
	}
	if len(asked) == 0 {
		t.Error("nothing was asked")
	}
	clean(t, s)

	reader := o
	reader.AccessKeyID, reader.SecretAccessKey = server.User(t, o.Bucket, "s3:GetObject", "s3:ListBucket")
	if err := storage.Probe(t.Context(), opened(t, reader), 0); !errors.Is(err, storage.ErrDenied) {
		t.Errorf("a user who may only read: %v, want ErrDenied", err)
	}
	o.Bucket = "no-such-bucket"
	if err := storage.Probe(t.Context(), opened(t, o), 0); !errors.Is(err, storage.ErrNoBucket) {
		t.Errorf("no bucket: %v, want ErrNoBucket", err)
	}
	clean(t, s)
}

// Google Cloud Storage and some proxies change Accept-Encoding before the signature is checked.
func TestProxyChangesEncoding(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	changed := 0
	s := adjusted(t, options(server, server.Bucket(t)),
		through(func(next s3.HTTPClient, r *http.Request) (*http.Response, error) {
			if r.Header.Get("Accept-Encoding") != "" {
				changed++
			}
			r.Header.Set("Accept-Encoding", "gzip, deflate")
			return next.Do(r)
		}))
	storagetest.Put(t, s, "k", []byte("x"))
	for op, call := range operations {
		if err := call(t.Context(), s); err != nil && !errors.Is(err, storage.ErrExists) && !errors.Is(err,
			fs.ErrNotExist) {
			t.Errorf("%s: %v", op, err)
		}
	}
	if changed == 0 {
		t.Error("no request had the header: the test changes nothing")
	}
}

// Policies allow listing below the prefix only (deploy/iam): no request may list more.
func TestListsBelowPrefix(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	o := options(server, server.Bucket(t))
	o.Prefix = "team/etcd"
	lists := 0
	inner := adjusted(t, o, through(func(next s3.HTTPClient, r *http.Request) (*http.Response, error) {
		if q := r.URL.Query(); q.Has("list-type") || q.Has("versions") {
			lists++
			if !strings.HasPrefix(q.Get("prefix"), "team/etcd/") {
				return answerOf(r, 403, "AccessDenied", "not allowed: s3:ListBucket with prefix "+q.Get("prefix")), nil
			}
		}
		return next.Do(r)
	}))
	s := storage.Prefix(inner, o.Prefix)
	storagetest.Put(t, s, "k", []byte("x"))
	inner.noConditions.note() // then a put lists, too
	storagetest.Put(t, s, "l", []byte("x"))
	if now, err := storage.AsSweeper(s).Now(t.Context()); err != nil || now.IsZero() {
		t.Errorf("the clock: %v, %v", now, err)
	}
	if keys := storagetest.Keys(t, s, "", ""); len(keys) != 2 {
		t.Errorf("listed %q", keys)
	}
	if err := s.Delete(t.Context(), "k"); err != nil {
		t.Error(err)
	}
	if lists < 4 {
		t.Errorf("%d requests listed: the test missed some", lists)
	}
}
