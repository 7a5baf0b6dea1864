// Package azure keeps objects in a container of Azure Blob Storage.
//
// Blobs are created with If-None-Match. Each request has an MD5, which the service checks. It does not check that of a
// whole blob, so objects are confirmed by reading them back.
//
// Its names can change. Programs use package requorum.
package azure

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/azcore"
	"github.com/Azure/azure-sdk-for-go/sdk/azcore/policy"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/blob"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/bloberror"
	"github.com/Azure/azure-sdk-for-go/sdk/storage/azblob/container"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
)

// store is a [storage.Store], [storage.Prober] and [storage.Sweeper] for a whole container.
type store struct {
	client       *container.Client
	name, prefix string
	retry        storage.RetryOptions
	policy       knownPolicy
}

// backslash replaces that character, which the service takes for a slash. No key has a dot after a slash.
const backslash = "/.backslash"

func blobName(key string) string { return strings.ReplaceAll(key, `\`, backslash) }

func (s *store) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if err := storage.CheckKey(key); err != nil || offset < 0 {
		return nil, s.wrapError(ctx, "get", key, cmp.Or(err, fmt.Errorf("offset %d is negative", offset)))
	}
	out, err := s.client.NewBlobClient(blobName(key)).DownloadStream(ctx,
		&blob.DownloadStreamOptions{Range: blob.HTTPRange{Offset: offset}})
	if e, ok := errors.AsType[*azcore.ResponseError](err); ok && e.StatusCode == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	} else if err != nil {
		return nil, s.wrapError(ctx, "get", key, err)
	}
	return stream{out.Body, func(err error) error { return s.wrapError(ctx, "get", key, err) }}, nil
}

// A stream gives the errors of a download their class.
type stream struct {
	io.ReadCloser
	wrap func(error) error
}

func (r stream) Read(p []byte) (int, error) {
	n, err := r.ReadCloser.Read(p)
	if err != io.EOF {
		err = r.wrap(err)
	}
	return n, err
}

// List sorts the whole listing, because an account with a hierarchical namespace has another order. Uniform names are
// passed on page by page.
func (s *store) List(ctx context.Context, prefix, after string) iter.Seq2[storage.Object, error] {
	return func(yield func(storage.Object, error) bool) {
		var held []storage.Object
		list := s.listPages
		if storage.RequestOf(ctx).Folders {
			list = s.listFolderPages
		}
		for page, err := range list(ctx, prefix, after) {
			if err != nil {
				yield(storage.Object{}, s.wrapError(ctx, "list", prefix, err))
				return
			}
			for _, b := range value(page.Segment).BlobItems {
				key, p := strings.ReplaceAll(value(b.Name), backslash, `\`), value(b.Properties)
				isKey := storage.CheckKey(key) == nil ||
					b.Properties == nil && storage.CheckKey(strings.TrimSuffix(key, "/")) == nil
				if key > after && isKey && metadata(b.Metadata, "hdi_isfolder") != "true" {
					held = append(held, storage.Object{Key: key, Size: value(p.ContentLength), Modified: value(p.LastModified)})
				}
			}
			if hasMore := value(page.NextMarker) != ""; hasMore && !storage.RequestOf(ctx).UniformNames {
				continue
			}
			slices.SortFunc(held, func(a, b storage.Object) int { return strings.Compare(a.Key, b.Key) })
			for _, o := range held {
				if !yield(o, nil) {
					return
				}
			}
			held = held[:0]
		}
	}
}

// listPages yields answers that contain at least the wanted keys. Not every server obeys or accepts a start. A key with
// a backslash has its blob at another place, so only a listing of requorum's own names has a start.
func (s *store) listPages(ctx context.Context, prefix, after string) iter.Seq2[container.ListBlobsFlatResponse, error] {
	return func(yield func(container.ListBlobsFlatResponse, error) bool) {
		o := container.ListBlobsFlatOptions{Prefix: new(blobName(prefix)),
			Include: container.ListBlobsInclude{Metadata: true}}
		start := ""
		if storage.RequestOf(ctx).UniformNames {
			o.MaxResults = new(int32(1000)) // the caller may want only the first ones
			start = blobName(storage.ListingStart(ctx, prefix, after))
		}
		for {
			page, err := ask(context.WithValue(ctx, startKey{}, start), s.client.NewListBlobsFlatPager(&o).NextPage)
			answer, isAnswer := errors.AsType[*azcore.ResponseError](err)
			switch {
			case isAnswer && answer.StatusCode == http.StatusBadRequest && start != "":
				start = ""
			case !yield(page, err) || err != nil || value(page.NextMarker) == "":
				return
			default:
				o.Marker, o.MaxResults = page.NextMarker, nil
			}
		}
	}
}

// listFolderPages is listPages with a delimiter. A folder comes as a blob without properties.
func (s *store) listFolderPages(ctx context.Context, prefix, _ string) iter.Seq2[container.ListBlobsFlatResponse,
	error] {
	return func(yield func(container.ListBlobsFlatResponse, error) bool) {
		pager := s.client.NewListBlobsHierarchyPager("/", &container.ListBlobsHierarchyOptions{
			Prefix: new(blobName(prefix)), Include: container.ListBlobsInclude{Metadata: true}})
		for pager.More() {
			page, err := ask(ctx, pager.NextPage)
			var flat container.ListBlobsFlatResponse
			flat.NextMarker = page.NextMarker
			flat.Segment = &container.BlobFlatListSegment{BlobItems: value(page.Segment).BlobItems}
			for _, folder := range value(page.Segment).BlobPrefixes {
				flat.Segment.BlobItems = append(flat.Segment.BlobItems, &container.BlobItem{Name: folder.Name})
			}
			if !yield(flat, err) || err != nil {
				return
			}
		}
	}
}

type startKey struct{}

// startPolicy adds the start of a listing to its request. azblob 1.6.4 has the option StartFrom, but does not send it.
type startPolicy struct{}

func (startPolicy) Do(r *policy.Request) (*http.Response, error) {
	if start, _ := r.Raw().Context().Value(startKey{}).(string); start != "" {
		r.Raw().URL.RawQuery += "&startFrom=" + strings.ReplaceAll(url.QueryEscape(start), "+", "%20")
	}
	return r.Next()
}

// A noticePolicy is the notice for a caller that waits for a response. An upload is expected to take time.
type noticePolicy string

func (text noticePolicy) Do(r *policy.Request) (*http.Response, error) {
	if r.Raw().ContentLength < smallSize {
		defer timeout.NotifyLater(r.Raw().Context(), string(text))()
	}
	return r.Next()
}

// ask sends a request that must be answered soon.
func ask[T any](ctx context.Context, request func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout.StoreLimit, storage.ErrSilent)
	defer cancel()
	answer, err := request(ctx)
	if err != nil {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return answer, err
}

func value[T any](p *T) T { return *cmp.Or(p, new(T)) }

func metadata(all map[string]*string, name string) string {
	for k, v := range all {
		if strings.EqualFold(k, name) {
			return value(v)
		}
	}
	return ""
}

func (s *store) Delete(ctx context.Context, key string) error {
	err := storage.CheckKey(key)
	if err == nil {
		_, err = s.client.NewBlobClient(blobName(key)).Delete(ctx,
			&blob.DeleteOptions{DeleteSnapshots: new(blob.DeleteSnapshotsOptionTypeInclude)})
	}
	if bloberror.HasCode(err, bloberror.BlobNotFound) {
		return nil
	}
	if bloberror.HasCode(err, bloberror.BlobImmutableDueToPolicy) {
		if age, isKnown := s.ageOf(ctx, key); isKnown {
			s.policy.noteRefusal(age)
		}
	}
	return s.wrapError(ctx, "delete", key, err)
}

// maxBatch is the number of deletions that the service takes in one request.
const maxBatch = 256

// DeleteMany is for storage.DeleteMany.
func (s *store) DeleteMany(ctx context.Context, sorted []string) (deleted []string) {
	for keys := range slices.Chunk(sorted, maxBatch) {
		batch, err := s.client.NewBatchBuilder()
		for _, key := range keys {
			if err == nil {
				err = batch.Delete(blobName(key), nil)
			}
		}
		if err != nil {
			break
		}
		out, err := s.client.SubmitBatch(ctx, batch, nil)
		if err != nil {
			break
		}
		for _, r := range out.Responses {
			if i := value(r.ContentID); r.Error == nil && r.ContentID != nil && i >= 0 && i < len(keys) {
				deleted = append(deleted, keys[i])
			}
		}
	}
	return deleted
}

// Unfinished yields nothing, because the service removes uncommitted blocks after a week.
func (*store) Unfinished(context.Context, string) iter.Seq2[storage.Unfinished, error] {
	return func(func(storage.Unfinished, error) bool) {}
}

func (*store) Abort(context.Context, storage.Unfinished) error { return nil }

func (s *store) Now(ctx context.Context) (now time.Time, err error) {
	err = s.retry.Do(ctx, func() error {
		one := &container.ListBlobsFlatOptions{Prefix: &s.prefix, MaxResults: new(int32(1))}
		page, err := ask(ctx, s.client.NewListBlobsFlatPager(one).NextPage)
		now = value(page.Date)
		return s.wrapError(ctx, "list", s.prefix, err)
	})
	return now, err
}

// A class is what an error code of the service means.
type class struct {
	kind   error
	advice string
}

var classes = map[string]class{
	"BlobNotFound":                {kind: fs.ErrNotExist},
	"BlobAlreadyExists":           {kind: storage.ErrExists},
	"ConditionNotMet":             {kind: storage.ErrExists},
	"Md5Mismatch":                 {}, // the request is sent again
	"ContainerNotFound":           {storage.ErrNoBucket, "check the container's name, or create it"},
	"BlobImmutableDueToPolicy":    {storage.ErrLocked, "an immutability policy keeps the blob until its period ends"},
	"BlobImmutableDueToLegalHold": {storage.ErrLocked, "a legal hold keeps the blob until it is cleared"},
	"BlobArchived":                {storage.ErrArchived, "rehydrate the blob, then try again"},
	"AuthenticationFailed":        {storage.ErrSecretKey, "check the account, its key, and this machine's clock"},
}

func classify(e *azcore.ResponseError) class {
	if c, ok := classes[e.ErrorCode]; ok {
		return c
	}
	switch st := e.StatusCode; {
	case st == http.StatusUnauthorized, st == http.StatusForbidden:
		return class{storage.ErrDenied, "check the key or the role Storage Blob Data Contributor, and the account's firewall"}
	case st == http.StatusServiceUnavailable, st == http.StatusTooManyRequests:
		return class{kind: storage.ErrBusy}
	case st == http.StatusRequestTimeout, st >= http.StatusInternalServerError:
		return class{}
	}
	return class{kind: storage.ErrRefused}
}

// wrapError adds the class of err and advice. It returns nil for nil.
func (s *store) wrapError(ctx context.Context, op, key string, err error) error {
	var c class
	var misnamed x509.HostnameError
	switch answer, answered := errors.AsType[*azcore.ResponseError](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return fmt.Errorf("%s %s: %w", op, key, context.Cause(ctx))
	case answered:
		c, err = classify(answer), fmt.Errorf("%.100s (HTTP %d, request %.100s)", message.SafeLine(answer.ErrorCode),
			answer.StatusCode, message.SafeLine(value(answer.RawResponse).Header.Get("X-Ms-Request-Id")))
	case errors.As(err, new(tokenError)):
		c = class{storage.ErrNoCredentials, "set AZURE_STORAGE_KEY, or use a workload identity, a managed one or az login"}
		err = fmt.Errorf("%.800s", strings.Join(strings.Fields(err.Error()), " "))
	case errors.As(err, &misnamed):
		c = class{storage.ErrCertificate, "write the endpoint with one of these names"}
		err = errors.New(network.DescribeHostnameError(misnamed))
	case errors.As(err, new(*tls.CertificateVerificationError)):
		c = class{storage.ErrCertificate,
			"give the authority that signed it as ca; in a URL, add &ca=FILE (with Helm: storeCASecret)"}
	case errors.Is(err, http.ErrSchemeMismatch):
		c = class{storage.ErrUnreachable, "the server speaks plain HTTP there: write the endpoint with http://"}
	case errors.As(err, new(net.Error)), errors.Is(err, storage.ErrSilent), errors.Is(err, io.ErrUnexpectedEOF):
		c = class{storage.ErrUnreachable,
			cmp.Or(network.ExplainProxyError(err), "check the account or endpoint, the network, the name server and the proxy")}
	}
	return &storage.Error{Op: op, Store: s.name, Key: key, Kind: c.kind, Err: err, Advice: c.advice}
}
