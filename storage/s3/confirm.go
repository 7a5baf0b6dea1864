package s3

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/requorum/requorum/storage"
)

// head returns an object's size and checksum. It repeats the request if needed.
func (s *Store) head(ctx context.Context, key string) (*s3.HeadObjectOutput, error) {
	var out *s3.HeadObjectOutput
	err := s.retry.Do(ctx, func() error {
		return s.wrapError(ctx, "confirm", key, s.callAdapted(protocolParts{checksums: true},
			func(m protocolParts) (err error) {
				in := &s3.HeadObjectInput{Bucket: &s.o.Bucket, Key: &key}
				if m.checksums {
					in.ChecksumMode = types.ChecksumModeEnabled
				}
				out, err = s.client.HeadObject(ctx, in)
				return err
			}))
	})
	return out, err
}

// fullChecksum returns the server's checksum of the whole object, or "". A checksum that is composed of those of the
// parts does not count.
func fullChecksum(head *s3.HeadObjectOutput) string {
	if head.ChecksumType == types.ChecksumTypeComposite {
		return ""
	}
	return aws.ToString(head.ChecksumCRC64NVME)
}

// Confirm implements [storage.Confirmer]. It asks for the size and the checksum that the server keeps. Credentials that
// may only put and list get the size from a listing and rely on the checksum that the server acknowledged when it
// stored the object. Where the server keeps none, the object is read back.
func (s *Store) Confirm(ctx context.Context, key string, want storage.Want) (string, error) {
	if err := storage.CheckKey(key); err != nil {
		return "", s.wrapError(ctx, "confirm", key, err)
	}
	mismatch := func(what, got, wanted any) error {
		return &storage.Error{Op: "confirm", Store: s.name, Key: key, Kind: storage.ErrMismatch,
			Err: fmt.Errorf("%v %v, expected %v", what, got, wanted)}
	}
	head, err := s.head(ctx, key)
	if errors.Is(err, storage.ErrDenied) && want.Checksum != "" {
		size, err := s.listedSize(ctx, key)
		if err == nil && size != want.Size {
			err = mismatch("size", size, want.Size)
		}
		return "server checksum " + algorithm + " acknowledged when stored, size listed", err
	}
	if errors.Is(err, storage.ErrDenied) {
		return "", s.readBackDenied(key)
	}
	if err != nil {
		return "", err
	}
	if size := aws.ToInt64(head.ContentLength); size != want.Size {
		return "", mismatch("size", size, want.Size)
	}
	kept := fullChecksum(head)
	if kept == "" || want.Checksum == "" {
		return storage.ReadBack(ctx, storage.Retry(s, storage.RetryOptions{}), key, want)
	}
	if got := "crc64nvme:" + kept; got != want.Checksum {
		return "", mismatch("checksum", got, want.Checksum)
	}
	return "server checksum " + algorithm, nil
}

// readBackDenied returns the error for objects that can be proven neither by a checksum nor by reading them.
func (s *Store) readBackDenied(key string) error {
	return &storage.Error{Op: "confirm", Store: s.name, Key: key, Kind: storage.ErrDenied,
		Err: errors.New("the server does not confirm the checksum " + algorithm + ", and the credentials may not read " +
			"what they write"),
		Advice: "on this server, each backup is read back: allow s3:GetObject for all objects, as verify.json does"}
}

func (s *Store) listedSize(ctx context.Context, key string) (size int64, err error) {
	err = s.retry.Do(ctx, func() error {
		o, exists, err := s.find(ctx, key)
		if size = o.Size; err == nil && !exists {
			err = &types.NoSuchKey{}
		}
		return s.wrapError(ctx, "confirm", key, err)
	})
	return size, err
}

// Unfinished implements [storage.Sweeper]: the bucket's multipart uploads.
func (s *Store) Unfinished(ctx context.Context, prefix string) iter.Seq2[storage.Unfinished, error] {
	return func(yield func(storage.Unfinished, error) bool) {
		in := &s3.ListMultipartUploadsInput{Bucket: &s.o.Bucket, Prefix: stringOrNil(prefix)}
		for {
			var out *s3.ListMultipartUploadsOutput
			err := s.retry.Do(ctx, func() (err error) {
				if out, err = s.client.ListMultipartUploads(ctx, in); errorCode(err) == "NoSuchUpload" { // rclone's "none"
					out, err = &s3.ListMultipartUploadsOutput{}, nil
				}
				return s.wrapError(ctx, "sweep", prefix, err)
			})
			if err != nil {
				yield(storage.Unfinished{}, err)
				return
			}
			now := serverTime(out.ResultMetadata)
			for _, u := range out.Uploads {
				begun := aws.ToTime(u.Initiated)
				key := aws.ToString(u.Key)
				if strings.HasPrefix(key, prefix) && !yield(storage.Unfinished{Key: key, ID: aws.ToString(u.UploadId),
					Started: begun, Age: max(0, now.Sub(begun))}, nil) {
					return
				}
			}
			if !aws.ToBool(out.IsTruncated) {
				return
			}
			in.KeyMarker, in.UploadIdMarker = out.NextKeyMarker, out.NextUploadIdMarker
		}
	}
}

// Abort implements [storage.Sweeper].
func (s *Store) Abort(ctx context.Context, u storage.Unfinished) error {
	return s.retry.Do(ctx, func() error {
		_, err := s.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{Bucket: &s.o.Bucket, Key: &u.Key,
			UploadId: &u.ID})
		if errorCode(err) == "NoSuchUpload" || status(err) == http.StatusNotFound && errorCode(err) != "NoSuchBucket" {
			return nil
		}
		return s.wrapError(ctx, "sweep", u.Key, err)
	})
}

// Now implements [storage.Sweeper]. It returns the Date of an answer, in whole seconds.
func (s *Store) Now(ctx context.Context) (time.Time, error) {
	var now time.Time
	err := s.retry.Do(ctx, func() error {
		out, err := s.listOne(ctx)
		if err != nil {
			return s.wrapError(ctx, "ask the clock", "", err)
		}
		if now = serverTime(out.ResultMetadata); now.IsZero() {
			return s.wrapError(ctx, "ask the clock", "", errors.New("the answer has no Date"))
		}
		return nil
	})
	return now, err
}
