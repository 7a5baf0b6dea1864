package s3

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5" //nolint:gosec // what servers without other checksums verify
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/middleware"
	smithyhttp "github.com/aws/smithy-go/transport/http"
	"golang.org/x/sync/errgroup"

	"github.com/requorum/requorum/storage"
)

// The SDK's own uploader (feature/s3/transfermanager) is not used: it hides how often a request was repeated, without
// which a 412 after a lost answer cannot be distinguished from a taken key; it does not continue without what a server
// lacks; its part size for streams is fixed at what fits a smaller object; and it holds one part more than it sends.
const (
	// partSize is the same for all parts, because some servers demand that, and 10,000 of them, the most there can be,
	// hold 125 GB.
	partSize = 12 << 20
	maxParts = 10_000

	// inFlight is the number of parts of one upload in memory, at most 48 MiB: one is filled while the others are sent.
	inFlight = 4

	// firstRead is what is read before a whole part's buffer is taken: most objects are small.
	firstRead = 256 << 10
)

const (
	algorithm = "CRC64NVME"
	anything  = "*" // If-None-Match: only if nothing is there
)

// sourceError is an error of the caller's reader or context.
type sourceError struct{ err error }

func (e *sourceError) Error() string { return e.err.Error() }
func (e *sourceError) Unwrap() error { return e.err }

// fill reads until b is full. It returns io.EOF, perhaps with bytes, only at the true end.
func fill(ctx context.Context, r io.Reader, b []byte) (n int, err error) {
	for n < len(b) {
		if ctx.Err() != nil {
			return n, &sourceError{context.Cause(ctx)}
		}
		m, err := r.Read(b[n:])
		n += m
		if err == io.EOF {
			if ctx.Err() != nil {
				return n, &sourceError{context.Cause(ctx)}
			}
			return n, io.EOF
		}
		if err != nil {
			return n, &sourceError{err}
		}
	}
	return n, nil
}

// Put implements [storage.Store]. It sends up to 12 MiB in one request, and more in a multipart upload, which it aborts
// after any error. It uses at most 48 MiB of memory.
func (s *Store) Put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	if err := storage.CheckKey(key); err != nil {
		return storage.Object{}, s.wrapError(ctx, "put", key, err)
	}
	o, err := s.put(ctx, key, r)
	if own, ok := errors.AsType[*sourceError](err); ok {
		return storage.Object{}, fmt.Errorf("put %s: %w", key, own.err)
	}
	if err != nil {
		return storage.Object{}, s.wrapError(ctx, "put", key, err)
	}
	return o, nil
}

func (s *Store) put(ctx context.Context, key string, r io.Reader) (storage.Object, error) {
	head := make([]byte, firstRead)
	n, err := fill(ctx, r, head)
	if err == io.EOF {
		return s.putWhole(ctx, key, head[:n])
	}
	if err != nil {
		return storage.Object{}, err
	}
	part := s.buffer()
	n = copy(part, head)
	m, err := fill(ctx, r, part[n:])
	switch {
	case err == io.EOF:
		defer s.returnBuffer(part)
		return s.putWhole(ctx, key, part[:n+m])
	case err != nil:
		s.returnBuffer(part)
		return storage.Object{}, err
	}
	return s.putParts(ctx, key, part, r)
}

func (s *Store) buffer() []byte {
	if b, ok := s.parts.Get().(*[]byte); ok {
		return *b
	}
	return make([]byte, partSize)
}

func (s *Store) returnBuffer(b []byte) {
	b = b[:partSize]
	s.parts.Put(&b)
}

// digest returns the headers with which the server verifies a body.
func (s *Store) digest(m protocolParts, b []byte) (crc uint64, crcHeader, md5Header *string) {
	crc = s.crc.of(b)
	if m.checksums {
		return crc, aws.String(encode(crc)), nil
	}
	sum := md5.Sum(b) //nolint:gosec // against accidents, not attackers
	return crc, nil, aws.String(base64.StdEncoding.EncodeToString(sum[:]))
}

// smallestBilled is the size that the classes for infrequent access bill for any smaller object.
const smallestBilled = 128 << 10

// classFor returns the storage class for an object of a size. Other classes can be the only ones that a server has.
func (s *Store) classFor(size int) types.StorageClass {
	infrequent := []string{"STANDARD_IA", "ONEZONE_IA", "GLACIER_IR", "GLACIER", "DEEP_ARCHIVE", "NEARLINE", "COLDLINE",
		"ARCHIVE"}
	if size < smallestBilled && slices.Contains(infrequent, s.o.StorageClass) {
		return ""
	}
	return types.StorageClass(s.o.StorageClass)
}

// newPutInput returns the request for an object, without a lock and a checksum. Bucket policies can demand its headers,
// so a probe sends them too.
func (s *Store) newPutInput(key string, b []byte, m protocolParts) *s3.PutObjectInput {
	in := &s3.PutObjectInput{
		Bucket: &s.o.Bucket, Key: &key, Body: bytes.NewReader(b), ContentLength: aws.Int64(int64(len(b))),
		StorageClass:         s.classFor(len(b)),
		ServerSideEncryption: types.ServerSideEncryption(s.o.SSE),
		SSEKMSKeyId:          stringOrNil(s.o.KMSKey),
	}
	if m.conditions {
		in.IfNoneMatch = aws.String(anything)
	}
	return in
}

// putWhole stores an object by one request.
func (s *Store) putWhole(ctx context.Context, key string, b []byte) (storage.Object, error) {
	var out *s3.PutObjectOutput
	var crc uint64
	attempts := 0
	err := s.write(ctx, func() error {
		return s.wrapError(ctx, "put", key, s.callAdapted(protocolParts{conditions: true, checksums: true},
			func(m protocolParts) (err error) {
				attempts++
				if !m.conditions {
					if _, taken, err := s.find(ctx, key); err != nil || taken {
						return s.explainRefusal(ctx, key, err)
					}
				}
				in := s.newPutInput(key, b, m)
				in.ObjectLockMode, in.ObjectLockRetainUntilDate = s.lockHeaders(ctx)
				crc, in.ChecksumCRC64NVME, in.ContentMD5 = s.digest(m, b)
				out, err = s.client.PutObject(ctx, in, excludeBody)
				return err
			}))
	})
	if errors.Is(err, storage.ErrExists) && attempts > 1 {
		if o, ok := s.isOwnObject(ctx, key, int64(len(b)), crc); ok {
			return o, nil
		}
	}
	if err != nil {
		return storage.Object{}, err
	}
	o := storage.Object{Key: key, Size: int64(len(b)), Modified: serverTime(out.ResultMetadata)}
	if aws.ToString(out.ChecksumCRC64NVME) == encode(crc) {
		o.Checksum = checksumOf(crc)
	}
	return o, nil
}

func (s *Store) explainRefusal(ctx context.Context, key string, err error) error {
	if err == nil {
		return s.exists(key)
	}
	return s.wrapError(ctx, "put", key, err)
}

func (s *Store) exists(key string) error {
	return &storage.Error{Op: "put", Store: s.name, Key: key, Kind: storage.ErrExists}
}

// checksumOf is the form of storage.Object.Checksum.
func checksumOf(crc uint64) string { return strings.ToLower(algorithm) + ":" + encode(crc) }

// serverTime returns the server's time in a response, or zero.
func serverTime(m middleware.Metadata) time.Time {
	t, _ := awsmiddleware.GetServerTime(m)
	return t
}

// write repeats a request that writes as [storage.RetryOptions.Do] does, and also twice if it gets no answer: a server
// that has just started can need long for its first object.
func (s *Store) write(ctx context.Context, request func() error) (err error) {
	for range 3 {
		if err = s.retry.Do(ctx, request); !errors.Is(err, storage.ErrSilent) {
			break
		}
	}
	return err
}

// isOwnObject reports whether the object under key has the given size and checksum. After a lost answer this
// distinguishes our object from another one.
func (s *Store) isOwnObject(ctx context.Context, key string, size int64, crc uint64) (storage.Object, bool) {
	head, err := s.head(ctx, key)
	if err != nil || aws.ToInt64(head.ContentLength) != size || fullChecksum(head) != encode(crc) {
		return storage.Object{}, false
	}
	return storage.Object{Key: key, Size: size, Modified: aws.ToTime(head.LastModified), Checksum: checksumOf(crc)},
		true
}

// upload is one multipart upload.
type upload struct {
	s         *Store
	key       string
	id        string
	checksums bool // it was begun with them

	repeatsSSE atomic.Bool // see [upload.callWithSSE]

	mu   sync.Mutex
	done []part
}

type part struct {
	number int32
	size   int
	crc    uint64
	etag   *string

	isAcknowledged bool // the server has responded with the same checksum
}

// putParts stores an object in parts. first is the first part, and r has the rest.
func (s *Store) putParts(ctx context.Context, key string, first []byte, r io.Reader) (o storage.Object, err error) {
	// The condition is checked when the upload is complete. Asking first saves sending it all in vain; if
	// the answer is an error, that of the upload itself is more useful.
	if _, taken, err := s.find(ctx, key); err == nil && taken {
		s.returnBuffer(first)
		return storage.Object{}, s.exists(key)
	}
	u := &upload{s: s, key: key}
	if err := u.begin(ctx); err != nil {
		s.returnBuffer(first)
		return storage.Object{}, err
	}
	defer func() {
		if err != nil {
			u.abort(ctx)
		}
	}()
	if err := u.send(ctx, first, r); err != nil {
		return storage.Object{}, err
	}
	if o, err = u.complete(ctx); err != nil {
		return storage.Object{}, err
	}
	return o, s.ensureLock(ctx, key)
}

func (u *upload) begin(ctx context.Context) error {
	s := u.s
	return s.write(ctx, func() error {
		return s.wrapError(ctx, "put", u.key, s.callAdapted(protocolParts{checksums: true},
			func(m protocolParts) error {
				in := &s3.CreateMultipartUploadInput{
					Bucket: &s.o.Bucket, Key: &u.key,
					StorageClass:         types.StorageClass(s.o.StorageClass),
					ServerSideEncryption: types.ServerSideEncryption(s.o.SSE),
					SSEKMSKeyId:          stringOrNil(s.o.KMSKey),
				}
				if m.checksums {
					in.ChecksumAlgorithm, in.ChecksumType = types.ChecksumAlgorithmCrc64nvme,
						types.ChecksumTypeFullObject
				}
				in.ObjectLockMode, in.ObjectLockRetainUntilDate = s.lockHeaders(ctx)
				out, err := s.client.CreateMultipartUpload(ctx, in)
				if err != nil {
					return err
				}
				u.id, u.checksums = aws.ToString(out.UploadId), m.checksums
				return nil
			}))
	})
}

// errPartFailed ends the reading after a part could not be sent. The caller gets the error of that part.
var errPartFailed = errors.New("a part could not be sent")

// send uploads all parts. It owns first and all its buffers, and returns when no request is running.
func (u *upload) send(ctx context.Context, first []byte, r io.Reader) error {
	sending, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	group, sending := errgroup.WithContext(sending)
	buffers := &partBuffers{s: u.s, free: make(chan []byte, inFlight), taken: 1}
	readErr := u.sendParts(sending, group, buffers, first, r)
	failed := sending.Err() != nil // before the stop below
	if readErr != nil {
		stop(readErr)
	}
	partErr := group.Wait()
	buffers.returnAll()
	switch {
	case ctx.Err() != nil:
		return &sourceError{context.Cause(ctx)}
	case failed && partErr != nil:
		return partErr
	case readErr != nil:
		return readErr
	case partErr != nil:
		return partErr
	}
	slices.SortFunc(u.done, func(a, b part) int { return cmp.Compare(a.number, b.number) })
	return nil
}

// sendParts reads r and uploads each part in a goroutine of the group. b is the first part, and belongs to buffers.
func (u *upload) sendParts(ctx context.Context, group *errgroup.Group, buffers *partBuffers, b []byte,
	r io.Reader) error {
	n, last := len(b), false
	for number := int32(1); number <= maxParts; number++ {
		body := b[:n]
		group.Go(func() error {
			defer buffers.release(body)
			return u.part(ctx, number, body)
		})
		if last {
			return nil
		}
		var err error
		if b, err = buffers.next(ctx); err != nil {
			return err
		}
		n, err = fill(ctx, r, b)
		last = err == io.EOF
		if last && n == 0 {
			buffers.release(b)
			return nil
		}
		if err != nil && !last {
			buffers.release(b)
			return err
		}
	}
	buffers.release(b)
	return fmt.Errorf("the object is larger than %d GB, the most that an upload of unknown length can hold",
		int64(partSize)*maxParts/1e9)
}

// partBuffers are the buffers of one upload, at most inFlight.
type partBuffers struct {
	s     *Store
	free  chan []byte
	taken int // from the store
}

// next returns a free buffer, and waits for one if there are enough already. If ctx ends, it returns errPartFailed.
func (p *partBuffers) next(ctx context.Context) ([]byte, error) {
	select {
	case b := <-p.free:
		return b, nil
	default:
	}
	if p.taken < inFlight {
		p.taken++
		return p.s.buffer(), nil
	}
	select {
	case b := <-p.free:
		return b, nil
	case <-ctx.Done():
		return nil, errPartFailed
	}
}

func (p *partBuffers) release(b []byte) { p.free <- b[:partSize] }

// returnAll waits until all buffers are free, and returns them to the store.
func (p *partBuffers) returnAll() {
	for range p.taken {
		p.s.returnBuffer(<-p.free)
	}
}

// part uploads one part and records its result.
func (u *upload) part(ctx context.Context, number int32, b []byte) error {
	s := u.s
	crc, crcHeader, md5Header := s.digest(protocolParts{checksums: u.checksums}, b)
	return s.retry.Do(ctx, func() error {
		var out *s3.UploadPartOutput
		err := u.callWithSSE(func(sse func(*s3.Options)) (err error) {
			out, err = s.client.UploadPart(ctx, &s3.UploadPartInput{
				Bucket: &s.o.Bucket, Key: &u.key, UploadId: &u.id, PartNumber: &number,
				Body: bytes.NewReader(b), ContentLength: aws.Int64(int64(len(b))), ChecksumCRC64NVME: crcHeader,
				ContentMD5: md5Header,
			}, excludeBody, sse)
			return err
		})
		if err != nil {
			return s.wrapError(ctx, "put", u.key, err)
		}
		u.mu.Lock()
		defer u.mu.Unlock()
		u.done = append(u.done, part{number, len(b), crc, out.ETag, aws.ToString(out.ChecksumCRC64NVME) == encode(crc)})
		return nil
	})
}

// callWithSSE sends a part or the completion. AWS accepts the headers of server-side encryption only at the beginning
// of an upload, but MinIO applies a policy that demands them to every request. So a denied request is repeated with
// these headers, and after a success the rest of the upload has them.
func (u *upload) callWithSSE(request func(sse func(*s3.Options)) error) error {
	if u.repeatsSSE.Load() {
		return request(u.s.addSSE)
	}
	denial := request(func(*s3.Options) {})
	if u.s.o.SSE == "" || errorCode(denial) != "AccessDenied" {
		return denial
	}

	err := request(u.s.addSSE)
	if isUnclear(err) { // the server refuses the headers, so the denial had another cause
		return denial
	}
	if err == nil {
		u.repeatsSSE.Store(true)
	}
	return err
}

// addSSE adds the headers of server-side encryption to a request for which the SDK has no such fields.
func (s *Store) addSSE(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, smithyhttp.SetHeaderValue("X-Amz-Server-Side-Encryption", s.o.SSE))
	if s.o.KMSKey != "" {
		o.APIOptions = append(o.APIOptions,
			smithyhttp.SetHeaderValue("X-Amz-Server-Side-Encryption-Aws-Kms-Key-Id", s.o.KMSKey))
	}
}

// size returns the size and the checksum of the whole object.
func (u *upload) size() (size int64, crc uint64) {
	full := shiftBy(partSize)
	for _, p := range u.done {
		by := full
		if p.size != partSize {
			by = shiftBy(int64(p.size))
		}
		size, crc = size+int64(p.size), by.apply(crc)^p.crc
	}
	return size, crc
}

// conflictError is the answer to a completion after which only a new upload can succeed.
type conflictError struct{ error }

// BeginAgain tells the caller, who has the data, to repeat the Put.
func (conflictError) BeginAgain() {}

func (u *upload) complete(ctx context.Context) (storage.Object, error) {
	s := u.s
	size, crc := u.size()
	parts := make([]types.CompletedPart, len(u.done))
	for i, p := range u.done {
		parts[i] = types.CompletedPart{PartNumber: &p.number, ETag: p.etag}
		if u.checksums {
			parts[i].ChecksumCRC64NVME = aws.String(encode(p.crc))
		}
	}
	var out *s3.CompleteMultipartUploadOutput
	attempts := 0
	err := s.retry.Do(ctx, func() error {
		err := s.callAdapted(protocolParts{conditions: true}, func(m protocolParts) error {
			attempts++
			in := &s3.CompleteMultipartUploadInput{
				Bucket: &s.o.Bucket, Key: &u.key, UploadId: &u.id,
				MultipartUpload: &types.CompletedMultipartUpload{Parts: parts},
			}
			if u.checksums {
				in.ChecksumCRC64NVME, in.ChecksumType = aws.String(encode(crc)), types.ChecksumTypeFullObject
				in.MpuObjectSize = &size
			}
			if m.conditions {
				in.IfNoneMatch = aws.String(anything)
			} else if _, taken, err := s.find(ctx, u.key); err != nil || taken {
				return s.explainRefusal(ctx, u.key, err)
			}
			return u.callWithSSE(func(sse func(*s3.Options)) (err error) {
				out, err = s.client.CompleteMultipartUpload(ctx, in, sse)
				return err
			})
		})
		if errorCode(err) == "ConditionalRequestConflict" {
			return &storage.Error{Op: "put", Store: s.name, Key: u.key, Kind: storage.ErrRefused,
				Err: conflictError{shortenError(err)}}
		}
		if errorCode(err) == "NoSuchUpload" && attempts > 1 {
			return s.exists(u.key) // an earlier attempt got through
		}
		return s.wrapError(ctx, "put", u.key, err)
	})
	if errors.Is(err, storage.ErrExists) && attempts > 1 {
		if o, ok := s.isOwnObject(ctx, u.key, size, crc); ok {
			return o, nil
		}
	}
	if err != nil {
		return storage.Object{}, err
	}
	o := storage.Object{Key: u.key, Size: size, Modified: serverTime(out.ResultMetadata)}
	switch {
	case !u.checksums:
	case aws.ToString(out.ChecksumCRC64NVME) == encode(crc):
		o.Checksum = checksumOf(crc)
	default: // the answer to a request that is repeated can lack it
		if kept, ok := s.isOwnObject(ctx, u.key, size, crc); ok {
			return kept, nil
		}
	}
	return o, nil
}

// abort removes the parts, also after ctx has ended. If this fails, a sweep removes them later.
func (u *upload) abort(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	_ = u.s.Abort(ctx, storage.Unfinished{Key: u.key, ID: u.id})
}
