package s3

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/requorum/requorum/storage"
)

// trustedAfter is the number of keys in order after which a server is believed to list in order.
const trustedAfter = 10_000

// List implements [storage.Store]. It sends one request for a thousand objects. Servers list in any order, so it sorts
// the whole listing before it yields; only a long one that is in order is passed on as it comes.
func (s *Store) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	byKey := func(a, b storage.Object) int { return strings.Compare(a.Key, b.Key) }
	return func(yield func(storage.Object, error) bool) {
		if storage.RequestOf(ctx).ExpectsHistory {
			var asking sync.WaitGroup
			asking.Go(func() { _, _ = s.mayHaveVersions(ctx) }) // after an error, the next listing asks again
			defer asking.Wait()
		}

		var held []storage.Object
		last, inOrder, passed := "", true, false
		list, enough := s.listUnsorted, trustedAfter
		if storage.RequestOf(ctx).UniformNames {
			enough = storage.NearlyAPage
		}
		if storage.RequestOf(ctx).History {
			list = s.listHistories
		}
		for o, err := range list(ctx, prefix, after) {
			if inOrder = inOrder && o.Key > last; err == nil && passed && !inOrder {
				err = fmt.Errorf("the server does not list in the order of the keys: %q came after %q", o.Key, last)
			}
			if err != nil {
				yield(storage.Object{}, s.wrapError(ctx, "list", prefix, err))
				return
			}
			held, last = append(held, o), o.Key
			if passed = passed || inOrder && len(held) == enough; passed {
				if !yieldAll(held, yield) {
					return
				}
				held = held[:0]
			}
		}
		slices.SortFunc(held, byKey)
		yieldAll(slices.CompactFunc(held, func(a, b storage.Object) bool { return a.Key == b.Key }), yield)
	}
}

func yieldAll(objects []storage.Object, yield func(storage.Object, error) bool) bool {
	return !slices.ContainsFunc(objects, func(o storage.Object) bool { return !yield(o, nil) })
}

// listUnsorted yields what the server lists. It skips keys that were not asked for, and those that Put never creates,
// such as the "folders" of web consoles.
func (s *Store) listUnsorted(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		for p, err := range s.listPages(ctx, prefix, after) {
			if err != nil {
				yield(storage.Object{}, err)
				return
			}
			for _, o := range p.objects {
				if key := decodeKey(o.Key, p.encoding); isWanted(key, prefix, after) &&
					!yield(storage.Object{Key: key, Size: aws.ToInt64(o.Size), Modified: aws.ToTime(o.LastModified)}, nil) {
					return
				}
			}
			for _, f := range p.folders {
				key := decodeKey(f.Prefix, p.encoding)
				isValid := storage.CheckKey(strings.TrimSuffix(key, "/")) == nil
				if isValid && key > after && strings.HasPrefix(key, prefix) && !yield(storage.Object{Key: key}, nil) {
					return
				}
			}
		}
	}
}

func decodeKey(key *string, encoding types.EncodingType) string {
	if plain, err := url.QueryUnescape(aws.ToString(key)); err == nil && encoding == types.EncodingTypeUrl {
		return plain
	}
	return aws.ToString(key)
}

func isWanted(key, prefix, after string) bool {
	return key > after && strings.HasPrefix(key, prefix) && storage.CheckKey(key) == nil
}

var errNoNextPage = errors.New("the server says that there is more, but not how to ask for it")

// A notListingError is a response that is not a listing of the bucket. The SDK reads any XML, and an empty body, as an
// empty listing.
type notListingError struct{ response string }

func (e notListingError) Error() string {
	return "the response is not a listing of this bucket: " + e.response
}

// checkListing returns a [notListingError] unless a response is a listing of the bucket. Servers differ in the name of
// the root element, and in the fields that they omit. So hasFields, which reports any field of a listing, is enough if
// the response names no bucket.
func (s *Store) checkListing(bucket *string, hasFields bool, metadata middleware.Metadata) error {
	name := aws.ToString(bucket)
	isOwn := strings.EqualFold(withoutTenant(name), withoutTenant(s.o.Bucket)) || s.isAmazon // AWS has aliases
	switch {
	case name == "" && hasFields, name != "" && isOwn:
		return nil
	case name != "":
		return notListingError{fmt.Sprintf("it lists the bucket %.100q", name)}
	}

	response, _ := awsmiddleware.GetRawResponse(metadata).(*smithyhttp.Response) // every result has one
	return notListingError{describeResponse(response.Response)}
}

// withoutTenant returns the bucket in Ceph's TENANT:BUCKET.
func withoutTenant(bucket string) string { return bucket[strings.LastIndexByte(bucket, ':')+1:] }

// listObjects returns one page of objects. Its prefix must not be nil: a policy with a condition on s3:prefix matches
// an empty prefix, but not a missing one.
func (s *Store) listObjects(ctx context.Context, in *s3.ListObjectsV2Input, options ...func(*s3.Options)) (
	*s3.ListObjectsV2Output, error,
) {
	out, err := s.client.ListObjectsV2(ctx, in, options...)
	if isS3Error(err) && errors.Is(kindOf(err), fs.ErrNotExist) { // the server has taken the bucket for a key
		return nil, notListingError{shortenError(err).Error()}
	}
	if err != nil {
		return nil, err
	}
	hasFields := out.IsTruncated != nil || out.KeyCount != nil || len(out.Contents)+len(out.CommonPrefixes) > 0
	return out, s.checkListing(out.Name, hasFields, out.ResultMetadata)
}

// listOne lists at most one object. It lists below the prefix, because a policy may allow no more.
func (s *Store) listOne(ctx context.Context, options ...func(*s3.Options)) (*s3.ListObjectsV2Output, error) {
	below := strings.TrimPrefix(s.o.Prefix+"/", "/")
	return s.listObjects(ctx, &s3.ListObjectsV2Input{Bucket: &s.o.Bucket, Prefix: &below, MaxKeys: aws.Int32(1)},
		options...)
}

// A page is one response of a listing, in either version of the protocol.
type page struct {
	objects  []types.Object
	folders  []types.CommonPrefix
	encoding types.EncodingType
}

// delimiterOf returns the delimiter for a listing of folders, and nil for any other.
func delimiterOf(ctx context.Context) *string {
	if storage.RequestOf(ctx).Folders {
		return new("/")
	}
	return nil
}

// listPages yields pages that contain at least the wanted keys.
func (s *Store) listPages(ctx context.Context, prefix, after string) iter.Seq2[page, error] {
	return func(yield func(page, error) bool) {
		folder := prefix[:strings.LastIndexByte(prefix, '/')+1]
		in := &s3.ListObjectsV2Input{Bucket: &s.o.Bucket, Prefix: &prefix, Delimiter: delimiterOf(ctx),
			EncodingType: types.EncodingTypeUrl} // XML cannot contain every key
		in.StartAfter = stringOrNil(storage.ListingStart(ctx, prefix, after))
		for {
			out, err := s.listObjects(ctx, in)
			isFirst, isNarrow := in.ContinuationToken == nil, in.StartAfter != nil || *in.Prefix != folder
			switch {
			case isFirst && isNarrow && (isUnclear(err) || status(err) == http.StatusNotImplemented):
				in.Prefix, in.StartAfter = &folder, nil // directory buckets list only whole folders
			case err != nil:
				yield(page{}, err)
				return
			case isFirst && aws.ToBool(out.IsTruncated) && aws.ToString(out.NextContinuationToken) == "":
				s.listPagesV1(ctx, in.Prefix, in.StartAfter)(yield)
				return
			case !yield(page{out.Contents, out.CommonPrefixes, out.EncodingType}, nil) || !aws.ToBool(out.IsTruncated):
				return
			case slices.Contains([]string{"", aws.ToString(in.ContinuationToken)}, aws.ToString(out.NextContinuationToken)):
				yield(page{}, errNoNextPage)
				return
			default:
				in.ContinuationToken = out.NextContinuationToken
			}
		}
	}
}

// listPagesV1 is listPages for a server that responds to ListObjectsV2 as to version 1, which pages by markers.
func (s *Store) listPagesV1(ctx context.Context, prefix, marker *string) iter.Seq2[page, error] {
	return func(yield func(page, error) bool) {
		in := &s3.ListObjectsInput{Bucket: &s.o.Bucket, Prefix: prefix, Marker: marker, Delimiter: delimiterOf(ctx),
			EncodingType: types.EncodingTypeUrl}
		for {
			out, err := s.client.ListObjects(ctx, in)
			if err == nil {
				err = s.checkListing(out.Name, out.IsTruncated != nil || len(out.Contents) > 0, out.ResultMetadata)
			}
			if err != nil {
				yield(page{}, err)
				return
			}
			if !yield(page{out.Contents, out.CommonPrefixes, out.EncodingType}, nil) || !aws.ToBool(out.IsTruncated) {
				return
			}

			next := decodeKey(out.NextMarker, out.EncodingType)
			if next == "" && len(out.Contents) > 0 { // NextMarker is optional without a delimiter
				next = decodeKey(out.Contents[len(out.Contents)-1].Key, out.EncodingType)
			}
			if next == "" || next == aws.ToString(in.Marker) {
				yield(page{}, errNoNextPage)
				return
			}
			in.Marker = &next
		}
	}
}

// find returns the object with exactly this key. It lists, which needs no right to read.
func (s *Store) find(ctx context.Context, key string) (found storage.Object, exists bool, err error) {
	for o, err := range s.listUnsorted(ctx, key, "") {
		if err != nil || o.Key == key {
			return o, err == nil, err
		}
	}
	return found, false, nil
}
