package s3

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"iter"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/storage"
)

// versioning is what was last found out about the versions of a bucket.
type versioning struct {
	lacking string // why they cannot be listed, or ""
	asked   time.Time
}

const keepsNoVersions = "it keeps no versions"

// errNoVersionIDs is about Google's server. It lists generations, also those of deleted objects, and pages them in a
// way of its own.
var errNoVersionIDs = errors.New("it lists versions without their ids")

// listVersions returns one page of versions, or errNoVersionIDs.
func (s *Store) listVersions(ctx context.Context, in *s3.ListObjectVersionsInput) (
	*s3.ListObjectVersionsOutput, error,
) {
	out, err := s.client.ListObjectVersions(ctx, in)
	if err != nil {
		return nil, err
	}
	hasID := func(v types.ObjectVersion) bool { return v.VersionId != nil }
	if len(out.Versions) > 0 && !slices.ContainsFunc(out.Versions, hasID) {
		s.versioning.Store(&versioning{errNoVersionIDs.Error(), time.Now()})
		return nil, errNoVersionIDs
	}
	hasFields := out.IsTruncated != nil || len(out.Versions)+len(out.DeleteMarkers) > 0
	return out, s.checkListing(out.Name, hasFields, out.ResultMetadata)
}

// isUnversioned reports whether the bucket has recently shown that it has no versions to delete.
func (s *Store) isUnversioned() bool {
	v := s.versioning.Load()
	return v != nil && time.Since(v.asked) <= askAgainAfter &&
		(v.lacking == keepsNoVersions || v.lacking == errNoVersionIDs.Error())
}

// askAgainAfter is the time after which a running service notices new rights, or that its server has changed.
const askAgainAfter = 10 * time.Minute

// isDeclined reports whether a server lacks a request, or does not allow it.
func isDeclined(err error) bool {
	return err != nil && (errors.Is(kindOf(err), storage.ErrDenied) || errors.Is(kindOf(err), storage.ErrRefused) ||
		errors.Is(kindOf(err), fs.ErrNotExist))
}

// mayHaveVersions reports whether a listing of versions is worth a try.
func (s *Store) mayHaveVersions(ctx context.Context) (bool, error) {
	v := s.versioning.Load()
	if v == nil || time.Since(v.asked) > askAgainAfter {
		v = &versioning{asked: time.Now()}
		switch out, err := s.client.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{Bucket: &s.o.Bucket}); {
		case err == nil && out.Status == "":
			v.lacking = keepsNoVersions
		case err != nil && !isDeclined(err):
			return false, err
		}
		s.versioning.Store(v)
	}
	return v.lacking == "", nil
}

// listHistories is listUnsorted with hidden keys and histories, if versions can be listed.
func (s *Store) listHistories(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		versioned, err := s.mayHaveVersions(ctx)
		if versioned {
			begun := false
			err = s.walkVersions(ctx, prefix, after, func(o storage.Object) bool {
				begun = true
				return !isWanted(o.Key, prefix, after) || yield(o, nil)
			})
			if !begun && errors.Is(err, errNoVersionIDs) {
				versioned, err = false, nil
			} else if !begun && isDeclined(err) {
				s.versioning.Store(&versioning{"its versions cannot be listed (s3:ListBucketVersions)", time.Now()})
				versioned, err = false, nil
			}
		}
		if err != nil {
			yield(storage.Object{}, err)
		} else if !versioned {
			s.listUnsorted(ctx, prefix, after)(yield)
		}
	}
}

// walkVersions calls f with the newest version of each key, until f returns false.
func (s *Store) walkVersions(ctx context.Context, prefix, after string, f func(storage.Object) bool) error {
	in := &s3.ListObjectVersionsInput{Bucket: &s.o.Bucket, Prefix: &prefix,
		KeyMarker: stringOrNil(storage.ListingStart(ctx, prefix, after)), EncodingType: types.EncodingTypeUrl}
	open := map[string]storage.KeyHistory{}
	for {
		out, err := s.listVersions(ctx, in)
		if err != nil {
			return err
		}
		addVersions(open, out)
		more, next := aws.ToBool(out.IsTruncated), decodeKey(out.NextKeyMarker, out.EncodingType)
		keys := slices.Sorted(maps.Keys(open))
		for i, key := range keys {
			if more && (key == next || i == len(keys)-1) { // the next page can have more of it
				continue
			}
			if h := open[key]; len(h.Versions) > 0 && !f(newestOf(key, h)) {
				return nil
			}
			delete(open, key)
		}
		if !more {
			return nil
		}
		if next == "" || next == aws.ToString(in.KeyMarker) &&
			aws.ToString(out.NextVersionIdMarker) == aws.ToString(in.VersionIdMarker) {
			return errNoNextPage
		}
		in.KeyMarker, in.VersionIdMarker = &next, out.NextVersionIdMarker
	}
}

// addVersions adds a page to the histories, with the newest version first.
func addVersions(to map[string]storage.KeyHistory, page *s3.ListObjectVersionsOutput) {
	for _, v := range page.Versions {
		key := decodeKey(v.Key, page.EncodingType)
		h := to[key]
		h.Versions = append(h.Versions, storage.Version{ID: aws.ToString(v.VersionId), ETag: aws.ToString(v.ETag),
			Size: aws.ToInt64(v.Size), Modified: aws.ToTime(v.LastModified)})
		to[key] = h
	}
	for _, m := range page.DeleteMarkers {
		if key := decodeKey(m.Key, page.EncodingType); aws.ToBool(m.IsLatest) {
			to[key] = storage.KeyHistory{Versions: to[key].Versions, Hidden: true}
		}
	}
}

func newestOf(key string, h storage.KeyHistory) storage.Object {
	o := storage.Object{Key: key, Size: h.Versions[0].Size, Modified: h.Versions[0].Modified}
	h.Versions = slices.Compact(h.Versions) // versitygw repeats the last version of a page
	if slices.Reverse(h.Versions); h.Hidden || len(h.Versions) > 1 {
		o.History = &h
	}
	return o
}

// locks reports whether a new object gets a lock.
func (s *Store) locks(ctx context.Context) bool {
	return s.o.lock.For > 0 && storage.RequestOf(ctx).Lock
}

// ensureLock locks the object of a multipart upload, because Ceph 16 drops the lock with which an upload began. A
// refusal is no error: the backup is still good, and the checks of a store report an object without a lock.
func (s *Store) ensureLock(ctx context.Context, key string) error {
	if !s.locks(ctx) {
		return nil
	}
	extend := func() error {
		return s.write(ctx, func() error { return storage.ExtendLock(ctx, lockable{s}, key, "", time.Now()) })
	}
	err := extend()
	if isDeclined(err) { // a single refusal proves nothing
		err = extend()
	}
	if isDeclined(err) {
		return nil
	}
	return err
}

// lockHeaders returns the lock of a new object, or zero values.
func (s *Store) lockHeaders(ctx context.Context) (types.ObjectLockMode, *time.Time) {
	if !s.locks(ctx) {
		return "", nil
	}
	l := s.o.lock.At(time.Now())
	return types.ObjectLockMode(strings.ToUpper(l.Mode)), &l.Until
}

// lockable is a Store that implements [storage.LockingBucket].
type lockable struct{ *Store }

func (s lockable) Rule() storage.LockRule { return s.o.lock }

func (s lockable) Unversioned() string { return cmp.Or(s.versioning.Load(), &versioning{}).lacking }

func (s lockable) Lock(ctx context.Context, key, version string) (storage.Lock, error) {
	out, err := s.client.GetObjectRetention(ctx, &s3.GetObjectRetentionInput{Bucket: &s.o.Bucket, Key: &key,
		VersionId: stringOrNil(version)})
	switch {
	case err == nil && out.Retention != nil:
		return storage.Lock{Until: aws.ToTime(out.Retention.RetainUntilDate),
			Mode: message.SafeLine(strings.ToLower(string(out.Retention.Mode)))}, nil
	case errorCode(err) == "NoSuchKey":
	case isDeclined(err) && status(err) != http.StatusForbidden: // servers have many words for "no lock"
		return storage.Lock{}, nil
	}
	return storage.Lock{}, s.wrapError(ctx, "read the lock of", key, err)
}

func (s lockable) SetLock(ctx context.Context, key, version string, l storage.Lock) error {
	_, err := s.client.PutObjectRetention(ctx, &s3.PutObjectRetentionInput{Bucket: &s.o.Bucket, Key: &key,
		VersionId: stringOrNil(version), Retention: &types.ObjectLockRetention{
			Mode: types.ObjectLockRetentionMode(strings.ToUpper(l.Mode)), RetainUntilDate: &l.Until}}, addContentMD5)
	return s.wrapError(ctx, "lock", key, err)
}
