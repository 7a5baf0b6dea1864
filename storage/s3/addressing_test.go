package s3

import (
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
)

// responding returns a server that responds to every request with status 200 and a body.
func responding(body string) doer {
	return func(r *http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Server": {"MinIO"}}, Request: r,
			Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

func refusing(status int, code string) doer {
	return func(r *http.Request) (*http.Response, error) { return answerOf(r, status, code, "no"), nil }
}

func unresolved(r *http.Request) (*http.Response, error) {
	return nil, &net.DNSError{Err: "no such host", Name: r.URL.Hostname(), IsNotFound: true}
}

const (
	emptyListing  = "<ListBucketResult><Name>backups</Name></ListBucketResult>"
	listOfBuckets = "<ListAllMyBucketsResult><Buckets><Bucket><Name>backups</Name></Bucket></Buckets>" +
		"</ListAllMyBucketsResult>"
)

// served returns the bucket backups at an endpoint. server gets all its requests, so no name is looked up.
func served(t *testing.T, o Options, server doer) *Store {
	o.Bucket, o.Region, o.AccessKeyID, o.SecretAccessKey = "backups", "eu-central-1", "a", "s"
	s := adjusted(t, o, func(c *s3.Options) { c.HTTPClient = server })
	s.retry.Attempts = 1
	return s
}

// Where only one style can be right, no request is spent on the choice.
func TestKnownAddressing(t *testing.T) {
	noEnvironment(t)
	for want, o := range map[string]Options{
		"127.0.0.1:9000/backups/k":                 {Endpoint: "http://127.0.0.1:9000"},
		"[::1]:9000/backups/k":                     {Endpoint: "http://[::1]:9000"},
		"minio:9000/backups/k":                     {Endpoint: "https://minio:9000"},
		"s3.example.org/backups/k":                 {Endpoint: "https://s3.example.org", PathStyle: true},
		"backups.s3.eu-central-1.amazonaws.com/k":  {},
		"backups.s3.cn-north-1.amazonaws.com.cn/k": {Endpoint: "https://s3.cn-north-1.amazonaws.com.cn"},
	} {
		var asked []string
		s := served(t, o, func(r *http.Request) (*http.Response, error) {
			asked = append(asked, r.URL.Host+r.URL.Path)
			return responding("")(r)
		})
		if err := operations["get"](t.Context(), s); err != nil || !slices.Equal(asked, []string{want}) {
			t.Errorf("endpoint %q: asked %q, want only %s: %v", o.Endpoint, asked, want, err)
		}
	}
}

// Nothing is written before the style is chosen, and the choice is made once.
func TestAddressingIsFoundOut(t *testing.T) { synctest.Test(t, testAddressingIsFoundOut) }

func testAddressingIsFoundOut(t *testing.T) {
	const inHost, inPath = "backups.s3.example.org/api/k", "s3.example.org/api/backups/k"
	lists, denies := responding(emptyListing), refusing(403, "AccessDenied")
	onlyWrites := func(r *http.Request) (*http.Response, error) {
		if r.Method == http.MethodPut {
			return responding("")(r)
		}
		return denies(r)
	}

	for name, c := range map[string]struct {
		host, path doer
		written    string
		probes     int
		want       error
	}{
		"virtual hosts":            {lists, refusing(403, "SecondLevelDomainForbidden"), inHost, 1, nil},
		"no such name":             {unresolved, lists, inPath, 2, nil},
		"wildcard DNS":             {responding(listOfBuckets), lists, inPath, 2, nil},
		"buckets are not listed":   {denies, lists, inPath, 2, nil},
		"host name as the bucket":  {refusing(404, "NoSuchBucket"), lists, inPath, 2, nil},
		"narrow policy":            {onlyWrites, denies, inHost, 2, nil},
		"narrow policy, no name":   {unresolved, onlyWrites, inPath, 2, nil},
		"wrong secret":             {unresolved, refusing(403, "SignatureDoesNotMatch"), "", 4, storage.ErrSecretKey},
		"no bucket":                {refusing(404, "NoSuchBucket"), denies, "", 4, storage.ErrNoBucket},
		"bucket in the endpoint":   {unresolved, refusing(404, "NoSuchKey"), "", 4, storage.ErrRefused},
		"name server fails":        {unresolved, refusing(403, "PathStyleDomainForbidden"), "", 4, storage.ErrUnreachable},
		"server is still starting": {onlyWrites, refusing(503, "XMinioServerNotInitialized"), "", 4, storage.ErrBusy},
	} {
		written, probes := "", 0
		s := served(t, Options{Endpoint: "https://s3.example.org/api"}, func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPut {
				written = r.URL.Host + r.URL.Path
			} else {
				probes++
			}
			if r.URL.Host == "s3.example.org" {
				return c.path(r)
			}
			return c.host(r)
		})

		for range 2 {
			if err := operations["put"](t.Context(), s); !errors.Is(err, c.want) {
				t.Errorf("%s: %v, want %v", name, err, c.want)
			}
		}
		if written != c.written || probes != c.probes {
			t.Errorf("%s: wrote to %q after %d probes, want %q after %d", name, written, probes, c.written, c.probes)
		}
	}
}

// The bucket's host name gets no response if the name server is down, and /etc/hosts has only the endpoint.
func TestAddressingWithoutResponse(t *testing.T) {
	lists := responding(emptyListing)
	after := func(wait time.Duration, server doer) doer {
		return func(r *http.Request) (*http.Response, error) {
			if err := timeout.Sleep(r.Context(), wait); err != nil {
				return nil, err
			}
			return server(r)
		}
	}
	silent := after(timeout.StoreLimit, func(*http.Request) (*http.Response, error) { return nil, storage.ErrSilent })

	for name, c := range map[string]struct {
		host, path doer
		asked      string
		waited     time.Duration
		want       error
	}{
		"silent host": {silent, lists, "s3.example.org", hostHeadStart, nil},
		"slow host": {after(3*time.Second, lists), refusing(403, "SecondLevelDomainForbidden"), "backups.s3.example.org",
			6 * time.Second, nil},
		"silent server": {silent, silent, "", hostHeadStart + timeout.StoreLimit, storage.ErrSilent},
	} {
		synctest.Test(t, func(t *testing.T) {
			asked, begun := "", time.Now()
			s := served(t, Options{Endpoint: "https://s3.example.org"}, func(r *http.Request) (*http.Response, error) {
				if r.URL.Query().Get("x-id") == "GetObject" {
					asked = r.URL.Host
				}
				if r.URL.Host == "s3.example.org" {
					return c.path(r)
				}
				return c.host(r)
			})

			err := operations["get"](t.Context(), s)
			if !errors.Is(err, c.want) || asked != c.asked || time.Since(begun) != c.waited {
				t.Errorf("%s: read from %q after %s: %v; want %q after %s: %v", name, asked, time.Since(begun), err,
					c.asked, c.waited, c.want)
			}
		})
	}
}

func TestIsAmazon(t *testing.T) {
	for host, want := range map[string]bool{
		"s3.amazonaws.com":                                      true,
		"s3-eu-west-1.amazonaws.com":                            true,
		"s3-fips.dualstack.us-gov-west-1.amazonaws.com":         true,
		"s3express-usw2-az1.us-west-2.amazonaws.com":            true,
		"bucket.vpce-1a2b-5e6f.s3.us-east-1.vpce.amazonaws.com": true,
		"minio-123.eu-central-1.elb.amazonaws.com":              false,
		"s3-123.eu-central-1.elb.amazonaws.com":                 false,
		"s3-123.elb.eu-central-1.amazonaws.com":                 false,
		"ec2-192-0-2-1.eu-central-1.compute.amazonaws.com":      false,
		"backups.s3.eu-central-1.amazonaws.com":                 false, // the probe finds the bucket in the endpoint
	} {
		if got := isAmazon("https://" + host + ":443"); got != want {
			t.Errorf("%s: %t, want %t", host, got, want)
		}
	}
}

// The mistake must not look like a missing object, also where no probe chooses the style.
func TestBucketInEndpointNamesTheSetting(t *testing.T) {
	for _, o := range []Options{
		{Endpoint: "http://127.0.0.1:9000/backups"}, {Endpoint: "https://s3.example.org/backups", PathStyle: true},
		{Endpoint: "https://s3.example.org/backups"}, {Endpoint: "https://s3.eu-central-1.amazonaws.com/backups"},
	} {
		err := operations["list"](t.Context(), served(t, o, refusing(404, "NoSuchKey")))
		if !errors.Is(err, storage.ErrRefused) || errors.Is(err, fs.ErrNotExist) ||
			!strings.Contains(err.Error(), "check that the endpoint") {
			t.Errorf("%s: %v", o.Endpoint, err)
		}
	}
}

func TestForbiddenPathNamesTheSetting(t *testing.T) {
	s := served(t, Options{Endpoint: "https://s3.example.org", PathStyle: true},
		refusing(403, "SecondLevelDomainForbidden"))
	if err := operations["list"](t.Context(), s); err == nil || !strings.Contains(err.Error(), "remove path_style") {
		t.Errorf("the error is %v", err)
	}
}
