package s3

import (
	"context"
	"crypto/md5" //nolint:gosec // what every server verifies
	"encoding/base64"
	"errors"
	"net/http"
	"path"

	"github.com/aws/aws-sdk-go-v2/aws"

	"github.com/requorum/requorum/storage"
)

// Probe implements [storage.Prober]. It also begins a multipart upload and aborts it. Without the optional right to
// abort, this upload remains, with no parts.
func (s *Store) Probe(ctx context.Context, size int64) error {
	// Below the prefix, like every object: rights may end there.
	u := &upload{s: s, key: path.Join(s.o.Prefix, storage.ProbeKey)}
	if err := u.begin(storage.WithLock(ctx)); err != nil {
		return err
	}
	u.abort(ctx)
	return s.probePut(ctx, u.key, size)
}

// ProbeWriteOnly is for [storage.ProbeWriteOnly]. It uploads a small part to see whether the server acknowledges the
// checksum, and aborts the upload if it may.
func (s *Store) ProbeWriteOnly(ctx context.Context) error {
	u := &upload{s: s, key: path.Join(s.o.Prefix, storage.ProbeKey)}
	if err := u.begin(ctx); err != nil {
		return err
	}
	defer u.abort(ctx)

	if err := u.part(ctx, 1, storage.ProbeBody(0, partSize)); err != nil || u.done[0].isAcknowledged {
		return err
	}
	return s.readBackDenied("backups")
}

// ProbeAt returns the error that a Put of a small object would return now.
func (s *Store) ProbeAt(ctx context.Context, key string) error { return s.probePut(ctx, key, 0) }

// probePut returns the error that a Put would return now. It sends an object of at most one part with a wrong checksum,
// so that the server checks the rights, the size and the quota, and stores nothing.
func (s *Store) probePut(ctx context.Context, key string, size int64) error {
	other := md5.Sum(nil) //nolint:gosec // see the import
	body := storage.ProbeBody(size, partSize)
	err := s.write(ctx, func() error {
		return s.wrapError(ctx, "put", key, s.callAdapted(protocolParts{conditions: true}, func(m protocolParts) error {
			in := s.newPutInput(key, body, m)
			in.ContentMD5 = aws.String(base64.StdEncoding.EncodeToString(other[:]))
			_, err := s.client.PutObject(ctx, in)
			switch code := errorCode(err); {
			case err == nil: // the server does not verify it
				_ = s.Delete(ctx, key) // nothing reads an object with this name
			case code == "BadDigest" || code == "InvalidDigest":
				return nil
			case status(err) == http.StatusPreconditionFailed: // an earlier probe was stored, and could not be deleted
				return nil
			}
			return err
		}))
	})

	isTooLarge := status(err) == http.StatusRequestEntityTooLarge || errorCode(err) == "EntityTooLarge"
	if errors.Is(err, storage.ErrRefused) && !isTooLarge { // its own word for the wrong checksum
		return nil
	}
	return err
}
