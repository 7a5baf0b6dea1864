// Package s3 keeps objects in a bucket of Amazon S3 or of a server that speaks its protocol.
//
// Objects are created with If-None-Match, so that nothing is ever overwritten, and with a CRC64NVME checksum over the
// whole object, which the server verifies and remembers. Servers that know neither are recognised by their answer and
// served without, as well as that can be done. Credentials come from the SDK's default chain (environment, profiles,
// SSO, web identity, instance roles) and are refreshed as they expire.
package s3

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go/logging"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/timeout"
	"github.com/requorum/requorum/storage"
)

// Options configure a [Store].
type Options struct {
	Bucket string
	Prefix string // all keys are below it; without a slash at its end

	Region   string // default: the profile's or the environment's; us-east-1 with an Endpoint
	Endpoint string // URL of a server that is not Amazon's

	// PathStyle puts the bucket into the path instead of the host name. Without it, the store finds out which of the
	// two the endpoint serves.
	PathStyle  bool
	CA         string // PEM file of certificate authorities to trust beside the system's
	ServerName string // expected in the server's certificate; default the endpoint's host

	Profile         string // of the shared configuration files
	AccessKeyID     string // with SecretAccessKey: instead of the default chain
	SecretAccessKey string
	SessionToken    string

	StorageClass string // STANDARD_IA, GLACIER_IR, …; default the bucket's
	SSE          string // server-side encryption: AES256 or aws:kms; default the bucket's
	KMSKey       string // key id or ARN; implies aws:kms

	lock storage.LockRule
}

// check returns what is wrong with the options, without asking a server.
func (o *Options) check() error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("store s3://%s: %w", o.Bucket, fmt.Errorf(format, args...))
	}
	if o.Bucket == "" || strings.ContainsAny(o.Bucket, "/?#") {
		return bad("%q is not a bucket's name", o.Bucket)
	}
	if o.Prefix != "" {
		if err := storage.CheckKey(o.Prefix); err != nil {
			return bad("prefix: %w", err)
		}
	}
	if o.Endpoint != "" {
		u, err := url.Parse(o.Endpoint)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil ||
			u.RawQuery != "" {
			return bad("endpoint: write it as https://HOST:PORT")
		}
	}
	if (o.AccessKeyID == "") != (o.SecretAccessKey == "") {
		return bad("an access key and its secret belong together: one of them is missing")
	}
	switch o.SSE {
	case "", "aws:kms", "aws:kms:dsse":
	case "AES256":
		if o.KMSKey != "" {
			return bad("a KMS key needs the server-side encryption aws:kms, not AES256")
		}
	default:
		return bad("server-side encryption %q is unknown; use AES256 or aws:kms", o.SSE)
	}
	return nil
}

// Store is a [storage.Store], [storage.Confirmer] and [storage.Sweeper].
type Store struct {
	client *s3.Client
	o      Options
	name   string // for messages
	crc    checksum
	retry  storage.RetryOptions

	isAmazon bool
	renewed  *renewedCredentials // unused if the options have keys

	// What this server turned out not to know. See [Store.callAdapted].
	noConditions, noChecksums missingPart
	versioning                atomic.Pointer[versioning]

	parts sync.Pool // of *[]byte, partSize long: buffers that uploads left behind
}

// New returns the store of a bucket. It reads the SDK's configuration, but sends no request. Call List to test the
// store.
func New(ctx context.Context, o Options) (storage.Store, error) {
	if err := o.check(); err != nil {
		return nil, err
	}
	s, err := open(ctx, o)
	if err != nil {
		return nil, err
	}
	if o.lock.Mode == "" { // only a configuration sets it; other programs may expect a *Store
		return storage.Prefix(s, o.Prefix), nil
	}
	return storage.Prefix(lockable{s}, o.Prefix), nil
}

// open returns the store of the whole bucket, without the prefix.
func open(ctx context.Context, o Options, adjust ...func(*s3.Options)) (*Store, error) {
	if o.KMSKey != "" && o.SSE == "" {
		o.SSE = string(types.ServerSideEncryptionAwsKms)
	}
	fail := func(err error) error { return fmt.Errorf("store s3://%s: %w", o.Bucket, err) }
	transport, err := newTransport(o.CA)
	if err != nil {
		return nil, fail(err)
	}
	load := []func(*config.LoadOptions) error{config.WithHTTPClient(transport)}
	if o.Region != "" {
		load = append(load, config.WithRegion(o.Region))
	}
	if o.Profile != "" {
		load = append(load, config.WithSharedConfigProfile(o.Profile))
	}
	if o.AccessKeyID != "" {
		load = append(load, config.WithCredentialsProvider(credentials.NewStaticCredentialsProvider(o.AccessKeyID,
			o.SecretAccessKey, o.SessionToken)))
	}
	renewed := &renewedCredentials{stamp: stampSharedFiles(), load: func(ctx context.Context) (aws.Config, error) {
		return config.LoadDefaultConfig(ctx, load...)
	}}
	cfg, err := renewed.load(ctx)
	if err != nil {
		return nil, fail(err)
	}
	if o.AccessKeyID == "" {
		renewed.provider, cfg.Credentials = cfg.Credentials, renewed
		cfg.APIOptions = append(cfg.APIOptions, renewed.repeatAfterExpiry)
	}
	s := &Store{o: o, name: "s3://" + o.Bucket, crc: newChecksum(), renewed: renewed,
		retry: storage.RetryOptions{Attempts: 8, Wait: 500 * time.Millisecond, MaxWait: 20 * time.Second}}
	s.client = s3.NewFromConfig(cfg, func(c *s3.Options) {
		if o.Endpoint != "" {
			c.BaseEndpoint = &o.Endpoint
		}
		endpoint := aws.ToString(c.BaseEndpoint)
		if c.Region == "" && endpoint != "" {
			c.Region = "us-east-1" // what such servers call their only one
		}
		c.UsePathStyle, s.isAmazon = o.PathStyle || noBucketHosts(endpoint), isAmazon(endpoint)
		if !c.UsePathStyle && !s.isAmazon {
			c.EndpointResolverV2 = &addressing{EndpointResolverV2: s3.NewDefaultEndpointResolverV2(), store: s}
		}
		// Requests are repeated by us, which must know what an earlier attempt may have done.
		c.Retryer = aws.NopRetryer{}
		// A clock that is minutes off gives objects wrong names: say so instead of working around it.
		c.DisableClockSkewCorrection = true
		// Every upload brings its own checksum.
		c.RequestChecksumCalculation = aws.RequestChecksumCalculationWhenRequired
		c.ResponseChecksumValidation = aws.ResponseChecksumValidationWhenRequired
		c.Logger = logging.Nop{} // it would write the words of a server to the terminal
		c.HTTPSignerV4 = proxySigner{c.HTTPSignerV4}
		c.HTTPClient = &watchdog{client: &schemeChecker{client: withServerName(cfg.HTTPClient, o.ServerName)},
			stall: stallAfter, answer: timeout.StoreLimit, assemble: assembleWithin,
			notice: "waiting for the bucket s3://" + o.Bucket}
		for _, f := range adjust {
			f(c)
		}
	})
	resolved := s.client.Options()
	if resolved.Region == "" {
		return nil, fail(errors.New("no region: give one with region=…, in the profile or in AWS_REGION"))
	}
	if endpoint := aws.ToString(resolved.BaseEndpoint); endpoint != "" {
		s.name += " at " + endpoint
	}
	return s, nil
}

// withServerName returns a copy of a client that expects a name in certificates, unless the name is empty. The services
// that issue credentials keep the original.
func withServerName(client aws.HTTPClient, name string) aws.HTTPClient {
	buildable, ok := client.(*awshttp.BuildableClient)
	if !ok || name == "" {
		return client
	}
	return buildable.WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.ServerName = name })
}

// idleConnections is the number of connections that are kept for later requests. It exceeds the requests that a command
// sends at once; with the SDK's 10, most downloads of small objects would pay for a new connection and TLS handshake.
const idleConnections = 128

func newTransport(ca string) (*awshttp.BuildableClient, error) {
	c := awshttp.NewBuildableClient().WithTransportOptions(network.UseProxy, func(t *http.Transport) {
		t.MaxIdleConns, t.MaxIdleConnsPerHost = idleConnections, idleConnections
	})
	if ca == "" {
		return c, nil
	}
	pem, err := disk.ReadFile(ca)
	if err != nil {
		return nil, fmt.Errorf("certificate authorities: %w", err)
	}
	pool, err := x509.SystemCertPool()
	if err != nil {
		pool = x509.NewCertPool()
	}
	if !pool.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("certificate authorities: %s holds no certificate in PEM form", ca)
	}
	return c.WithTransportOptions(func(t *http.Transport) { t.TLSClientConfig.RootCAs = pool }), nil
}

// excludeBody excludes the body of an upload from the signature if TLS protects it, because it has a checksum already.
func excludeBody(o *s3.Options) {
	if endpoint := aws.ToString(o.BaseEndpoint); endpoint == "" || strings.HasPrefix(endpoint, "https:") {
		o.APIOptions = append(o.APIOptions, v4.SwapComputePayloadSHA256ForUnsignedPayloadMiddleware)
	}
}

// addContentMD5 adds the header that older servers, such as MinIO before 2025, demand instead of the SDK's checksum.
func addContentMD5(o *s3.Options) {
	o.APIOptions = append(o.APIOptions, smithyhttp.AddContentChecksumMiddleware)
}

// Get implements [storage.Store].
func (s *Store) Get(ctx context.Context, key string, offset int64) (io.ReadCloser, error) {
	if err := storage.CheckKey(key); err != nil {
		return nil, s.wrapError(ctx, "get", key, err)
	}
	if offset < 0 {
		return nil, s.wrapError(ctx, "get", key, fmt.Errorf("offset %d is negative", offset))
	}
	in := &s3.GetObjectInput{Bucket: &s.o.Bucket, Key: &key, VersionId: stringOrNil(storage.RequestOf(ctx).Version)}
	if offset > 0 {
		in.Range = aws.String(fmt.Sprintf("bytes=%d-", offset))
	}
	out, err := s.client.GetObject(ctx, in)
	if status(err) == http.StatusRequestedRangeNotSatisfiable {
		return http.NoBody, nil
	}
	if errorCode(err) == "AccessDenied" && in.VersionId == nil {
		return nil, s.deniedOrMissing(ctx, key, err)
	}
	if err != nil {
		return nil, s.wrapError(ctx, "get", key, err)
	}
	if offset > 0 && out.ContentRange == nil {
		// The server ignored the range; reading it all as if it began at offset would corrupt what is restored.
		if _, err := io.CopyN(io.Discard, out.Body, offset); err != nil && err != io.EOF {
			_ = out.Body.Close() // the copy's error is the one that counts
			return nil, s.wrapError(ctx, "get", key, err)
		}
	}
	return &stream{ctx: ctx, s: s, key: key, body: out.Body}, nil
}

// stream reads one object. It contains the context of its Get, with which it ends.
type stream struct {
	ctx  context.Context
	s    *Store
	key  string
	body io.ReadCloser
}

func (r *stream) Read(p []byte) (int, error) {
	n, err := r.body.Read(p)
	if err != nil && err != io.EOF {
		err = r.s.wrapError(r.ctx, "get", r.key, err)
	}
	return n, err
}

func (r *stream) Close() error { return r.body.Close() }

func stringOrNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
