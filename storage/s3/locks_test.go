package s3

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"net/http"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go/middleware"

	"github.com/requorum/requorum/storage"
	"github.com/requorum/requorum/storage/storagetest"
)

// dropMultipartLock makes a server behave like Ceph 16, which ignores the lock with which a multipart upload begins.
func dropMultipartLock(o *s3.Options) {
	drop := func(ctx context.Context, in middleware.InitializeInput, next middleware.InitializeHandler) (
		middleware.InitializeOutput, middleware.Metadata, error,
	) {
		if begin, ok := in.Parameters.(*s3.CreateMultipartUploadInput); ok {
			begin.ObjectLockMode, begin.ObjectLockRetainUntilDate = "", nil
		}
		return next.HandleInitialize(ctx, in)
	}
	o.APIOptions = append(o.APIOptions, func(stack *middleware.Stack) error {
		return stack.Initialize.Add(middleware.InitializeMiddlewareFunc("DropLock", drop), middleware.Before)
	})
}

// refuseRetention refuses the first requests about a retention with a method, or with any method for "".
func refuseRetention(method string, times, status int) func(*s3.Options) {
	return through(func(next s3.HTTPClient, r *http.Request) (*http.Response, error) {
		if r.URL.Query().Has("retention") && (method == "" || r.Method == method) && times > 0 {
			times--
			return answerOf(r, status, "Refused", ""), nil
		}
		return next.Do(r)
	})
}

func TestMultipartUploadIsLocked(t *testing.T) {
	server := storagetest.StartS3(t, storagetest.S3Options{})
	const always = 100
	type mock = []func(*s3.Options)
	for name, c := range map[string]struct {
		mock
		isLocked bool
	}{
		"kept":                    {mock{}, true},
		"kept, without the right": {mock{refuseRetention("", always, 403)}, true},
		"dropped":                 {mock{dropMultipartLock}, true},
		"dropped, and not shown":  {mock{dropMultipartLock, refuseRetention("GET", always, 403)}, true},
		"dropped, stray refusal":  {mock{dropMultipartLock, refuseRetention("PUT", 1, 400)}, true},
		"dropped, busy":           {mock{dropMultipartLock, refuseRetention("PUT", 3, 503)}, true},
		"a server without locks":  {mock{dropMultipartLock, refuseRetention("", always, 501)}, false},
	} {
		o := options(server, server.LockedBucket(t))
		o.lock = storage.LockRule{For: time.Hour, Mode: "governance"}
		_, err := adjusted(t, o, c.mock...).Put(storage.WithLock(t.Context()), "k", bytes.NewReader(make([]byte, partSize+1)))
		if err != nil {
			t.Errorf("%s: %v", name, err)
		}

		direct := lockable{adjusted(t, o)}
		if err := direct.Delete(t.Context(), "k"); errors.Is(err, storage.ErrLocked) != c.isLocked {
			t.Errorf("%s: delete: %v, want a lock: %t", name, err, c.isLocked)
		}
		if _, err := direct.Lock(t.Context(), "missing", ""); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the lock of a missing object: %v", name, err)
		}
	}
}
