package s3

import (
	"bytes"
	"errors"
	"io/fs"
	"net/http"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/storagetest"
)

func TestDenialNamesRequestAndRight(t *testing.T) {
	s := served(t, byPath, func(r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("versions") {
			return responding("<ListVersionsResult><Version><Key>k</Key><VersionId>1</VersionId></Version>" +
				"</ListVersionsResult>")(r)
		}
		return refusing(403, "AccessDenied")(r)
	})
	ctx := t.Context()
	var listErr error
	for _, listErr = range s.Unfinished(ctx, "") {
		break
	}

	for _, c := range []struct {
		err            error
		request, right string
		isOptional     bool
	}{
		{operations["put"](ctx, s), "PutObject", "s3:PutObject", false},
		{s.Probe(ctx, 0), "CreateMultipartUpload", "s3:PutObject", false},
		{operations["get"](ctx, s), "GetObject", "s3:GetObject", false},
		{operations["get"](storage.WithVersion(ctx, "1"), s), "GetObject", "s3:GetObject and s3:GetObjectVersion", false},
		{operations["list"](ctx, s), "ListObjectsV2", "s3:ListBucket", false},
		{operations["delete"](ctx, s), "DeleteObject", "s3:DeleteObject and s3:DeleteObjectVersion", false},
		{listErr, "ListMultipartUploads", "s3:ListBucketMultipartUploads", true},
		{s.Abort(ctx, storage.Unfinished{Key: "k", ID: "1"}), "AbortMultipartUpload", "s3:AbortMultipartUpload", true},
	} {
		if !errors.Is(c.err, storage.ErrDenied) || errors.Is(c.err, storage.ErrSweepDenied) != c.isOptional ||
			!strings.Contains(c.err.Error(), " "+c.request+" needs "+c.right+":") {
			t.Errorf("got %v, want a denial of %s that names %s; optional: %t", c.err, c.request, c.right, c.isOptional)
		}
	}
}

// Ceph denies the request for a missing key to credentials that may list only a prefix.
func TestDeniedReadOfMissingKey(t *testing.T) {
	for name, c := range map[string]struct {
		list      doer
		isMissing bool
	}{
		"not listed": {responding(emptyListing), true},
		"listed":     {responding("<ListBucketResult><Contents><Key>k</Key></Contents></ListBucketResult>"), false},
		"unknown":    {refusing(503, "SlowDown"), false},
	} {
		s := served(t, byPath, func(r *http.Request) (*http.Response, error) {
			if r.URL.Query().Has("list-type") {
				return c.list(r)
			}
			return refusing(403, "AccessDenied")(r)
		})
		err := operations["get"](t.Context(), s)
		if !errors.Is(err, storage.ErrDenied) || errors.Is(err, fs.ErrNotExist) != c.isMissing {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// MinIO applies a policy that demands encryption to every request of an upload. AWS refuses the header in a part.
func TestEncryptionInParts(t *testing.T) {
	accepts := responding("<Result><UploadId>1</UploadId><IsTruncated>false</IsTruncated></Result>")
	denies, refuses := refusing(403, "AccessDenied"), refusing(400, "InvalidArgument")
	for name, c := range map[string]struct {
		with, without doer
		want          error
	}{
		"MinIO":                 {accepts, denies, nil},
		"AWS":                   {refuses, accepts, nil},
		"AWS without the right": {refuses, denies, storage.ErrDenied},
	} {
		o := Options{Endpoint: "https://127.0.0.1:1", KMSKey: "key"}
		s := served(t, o, func(r *http.Request) (*http.Response, error) {
			switch {
			case step(r) != "part" && step(r) != "complete":
				return accepts(r)
			case r.Header.Get("X-Amz-Server-Side-Encryption") == "aws:kms" &&
				r.Header.Get("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id") == "key":
				return c.with(r)
			}
			return c.without(r)
		})
		if _, err := s.Put(t.Context(), "k", bytes.NewReader(make([]byte, partSize+1))); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

// Credentials that may not read need a server that confirms checksums. The probe foresees the result.
func TestWriteOnly(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	for confirms, wantErr := range map[bool]error{true: nil, false: storage.ErrDenied} {
		o := options(server, server.Bucket(t))
		owner := adjusted(t, o)
		o.AccessKeyID, o.SecretAccessKey = server.User(t, o.Bucket, "s3:PutObject", "s3:ListBucket",
			"s3:AbortMultipartUpload")
		s := adjusted(t, o, through(func(next s3.HTTPClient, r *http.Request) (*http.Response, error) {
			response, err := next.Do(r)
			if err == nil && !confirms {
				response.Header.Del("X-Amz-Checksum-Crc64nvme")
			}
			return response, err
		}))

		probeErr := storage.ProbeWriteOnly(t.Context(), storage.Retry(s, storage.RetryOptions{}))
		clean(t, owner)
		data := []byte("x")
		_, confirmErr := s.Confirm(t.Context(), "k", want(data, storagetest.Put(t, s, "k", data)))
		for _, err := range []error{probeErr, confirmErr} {
			if !errors.Is(err, wantErr) || err != nil && !strings.Contains(err.Error(), algorithm) {
				t.Errorf("the server confirms checksums: %t; got %v, want %v", confirms, err, wantErr)
			}
		}
	}
}
