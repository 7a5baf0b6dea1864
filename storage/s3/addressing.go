package s3

import (
	"context"
	"errors"
	"net"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	endpoints "github.com/aws/smithy-go/endpoints"

	"github.com/requorum/requorum/storage"
)

// amazonHost matches the endpoints of Amazon S3, also those in a VPC. Load balancers and instances of customers have
// names below amazonaws.com too.
var amazonHost = regexp.MustCompile(
	`^([^.]+\.vpce-[^.]+\.)?s3[a-z0-9-]*(\.dualstack)?(\.[a-z]+(-[a-z]+)+-\d+)?(\.vpce)?\.amazonaws\.com(\.cn)?$`)

// isAmazon reports whether an endpoint, which can be empty, is Amazon S3, which serves every bucket as a virtual host.
func isAmazon(endpoint string) bool {
	u, err := url.Parse(endpoint)
	return endpoint == "" || err == nil && amazonHost.MatchString(u.Hostname())
}

// noBucketHosts reports whether a bucket's name cannot be put before the host of the endpoint.
func noBucketHosts(endpoint string) bool {
	u, err := url.Parse(endpoint)
	if err != nil || endpoint == "" {
		return false
	}
	return net.ParseIP(u.Hostname()) != nil || !strings.Contains(u.Hostname(), ".")
}

// addressing is an endpoint resolver that finds out whether a server wants the bucket in the host name or in the path.
// It does so before the first request, because a server that ignores the host name takes the start of a key for the
// bucket.
type addressing struct {
	s3.EndpointResolverV2 // the SDK's

	store  *Store
	chosen atomic.Pointer[addressStyle]
}

// An addressStyle is the place of the bucket in a URL.
type addressStyle struct {
	usesPath bool
	expires  time.Time // zero if a listing has proven the style
}

// assumeStyleFor is the time for which a style is used with credentials that may not list the prefix.
const assumeStyleFor = time.Minute

// ResolveEndpoint implements [s3.EndpointResolverV2]. Calls that run at once may each probe the server.
func (a *addressing) ResolveEndpoint(ctx context.Context, p s3.EndpointParameters) (endpoints.Endpoint, error) {
	style := a.chosen.Load()
	if style == nil || !style.expires.IsZero() && time.Now().After(style.expires) {
		usesPath, err := a.choose(ctx)
		style = &addressStyle{usesPath: usesPath}
		if errorCode(err) == "AccessDenied" {
			style.expires = time.Now().Add(assumeStyleFor)
		} else if err != nil {
			return endpoints.Endpoint{}, err
		}
		a.chosen.Store(style)
	}

	p.ForcePathStyle = &style.usesPath
	return a.EndpointResolverV2.ResolveEndpoint(ctx, p)
}

// hostHeadStart is the time after which the path is tried, although the bucket's host name has not responded yet. The
// name server may be down, while /etc/hosts has the name of the endpoint.
const hostHeadStart = time.Second

// choose returns the first style in which the server lists the bucket. Otherwise it returns the likelier style with its
// error.
func (a *addressing) choose(ctx context.Context) (usesPath bool, _ error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()

	var pathErr error
	var pathProbe sync.WaitGroup
	hostFailed := make(chan struct{})
	pathProbe.Go(func() {
		select {
		case <-ctx.Done():
			pathErr = ctx.Err()
			return
		case <-hostFailed:
		case <-time.After(hostHeadStart):
		}
		if pathErr = a.probe(ctx, true); pathErr == nil {
			stop()
		}
	})

	hostErr := a.probe(ctx, false)
	if hostErr == nil || errors.Is(kindOf(hostErr), storage.ErrNoCredentials) {
		stop()
		pathProbe.Wait()
		return false, hostErr
	}
	close(hostFailed)
	pathProbe.Wait()

	switch {
	case pathErr == nil:
		return true, nil
	case errorCode(hostErr) == "AccessDenied" && !storage.Permanent(kindOf(pathErr)):
		return true, pathErr // the server may have denied the list of all buckets, so the path must be tried again
	case isS3Error(hostErr), forbidsPath(pathErr):
		return false, hostErr
	default:
		return true, pathErr
	}
}

// probe lists the bucket in one style.
func (a *addressing) probe(ctx context.Context, usesPath bool) error {
	_, err := a.store.listOne(ctx, func(o *s3.Options) {
		o.EndpointResolverV2, o.UsePathStyle = a.EndpointResolverV2, usesPath
	})
	return err
}

// isS3Error reports whether an S3 server has responded with an error.
func isS3Error(err error) bool {
	_, isForeign := findForeignAnswer(err)
	return errorCode(err) != "" && !isForeign
}

// forbidsPath reports whether Alibaba OSS or Tencent COS has refused a request with the bucket in its path.
func forbidsPath(err error) bool {
	code := errorCode(err)
	return code == "SecondLevelDomainForbidden" || code == "PathStyleDomainForbidden"
}
