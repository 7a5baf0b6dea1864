package s3

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/network"
	"github.com/requorum/requorum/internal/process"
	"github.com/requorum/requorum/internal/setting"
	"github.com/requorum/requorum/storage"
)

// errorCode returns S3's own name of an error, or "".
func errorCode(err error) string {
	if e, ok := errors.AsType[smithy.APIError](err); ok {
		return e.ErrorCode()
	}
	return ""
}

// status returns the HTTP status of an error, or 0 if there was no answer.
func status(err error) int {
	if e, ok := errors.AsType[*smithyhttp.ResponseError](err); ok {
		return e.HTTPStatusCode()
	}
	return 0
}

// shortenError removes the SDK's preamble ("operation error S3: PutObject, https response error StatusCode: …, HostID:
// …") from an error, but keeps the request id of the answer: support asks for it.
func shortenError(err error) error {
	if notListing, ok := errors.AsType[notListingError](err); ok {
		return notListing
	}
	if name, ok := errors.AsType[x509.HostnameError](err); ok {
		return &shortError{network.DescribeHostnameError(name), err}
	}
	api, ok := errors.AsType[smithy.APIError](err)
	if !ok {
		if sent, ok := errors.AsType[*url.Error](err); ok { // no answer came: what failed is below the request
			return &shortError{sent.Err.Error(), err}
		}
		if sent, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok { // it was given up
			return &shortError{sent.Err.Error(), err}
		}
		if op, ok := errors.AsType[*smithy.OperationError](err); ok {
			return op.Err
		}
		return err
	}
	text := fmt.Sprintf("%.100s", api.ErrorCode())
	if m := api.ErrorMessage(); m != "" {
		text += fmt.Sprintf(": %.500s", strings.TrimSuffix(m, "."))
	}
	if st := status(err); st != 0 {
		text += fmt.Sprintf(" (HTTP %d", st)
		if r, ok := errors.AsType[*awshttp.ResponseError](err); ok && r.RequestID != "" {
			text += ", request " + r.RequestID
		}
		text += ")"
	}
	return &shortError{message.SafeLine(text), err}
}

// hideToken removes the session token of the configuration or the environment, because a server can quote the request.
func (s *Store) hideToken(err error) error {
	token := cmp.Or(s.o.SessionToken, os.Getenv("AWS_SESSION_TOKEN"))
	const enough = 16 // to recognize a token whose end was cut off
	before, _, found := strings.Cut(err.Error(), token[:min(len(token), enough)])
	if token == "" || !found {
		return err
	}
	return &shortError{before + "(session token)", err}
}

// shortError wraps a long error with a short text.
type shortError struct {
	text string
	err  error
}

func (a *shortError) Error() string { return a.text }
func (a *shortError) Unwrap() error { return a.err }

// wrapError adds the class of err and advice. It returns nil, complete errors and the end of ctx unchanged.
func (s *Store) wrapError(ctx context.Context, op, key string, err error) error {
	if err == nil {
		return nil
	}
	if _, ok := errors.AsType[*storage.Error](err); ok {
		return err
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%s %s: %w", op, key, context.Cause(ctx))
	}
	e := &storage.Error{Op: op, Store: s.name, Key: key, Err: s.hideToken(shortenError(err))}
	if errors.Is(err, storage.ErrKey) {
		return e
	}
	if answer, isForeign := findForeignAnswer(err); isForeign {
		e.Err = &shortError{answer.describe(), err}
		e.Advice, e.Kind = answer.explain()
		return e
	}

	e.Kind = kindOf(err)
	e.Advice = cmp.Or(s.describeWhiteSpace(e.Kind), advise(e.Kind, err))
	if isExpired(err) && s.renewed.isOfRole() {
		e.Advice = "new credentials of the role did not help: check this machine's clock, and the service that issues them"
	}
	if errors.Is(e.Kind, storage.ErrDenied) {
		e.Advice = cmp.Or(e.Advice, s.explainDenial(err))
		if op == "sweep" {
			e.Kind = storage.ErrSweepDenied
		}
	}
	switch asked := storage.RequestOf(ctx); {
	case s.o.lock.For > 0 && (asked.Lock || op == "lock") && isDeclined(err):
		e.Advice = strings.TrimPrefix(e.Advice+"; lock needs a bucket with object lock, and s3:PutObjectRetention", "; ")
	case asked.Version != "" && op == "get" && errors.Is(e.Kind, storage.ErrDenied):
		e.Advice = "it was hidden or overwritten, so " + e.Advice
	}
	if errors.Is(e.Kind, storage.ErrRegion) {
		if r, ok := errors.AsType[*smithyhttp.ResponseError](err); ok && r.Response != nil {
			if region := r.Response.Header.Get("X-Amz-Bucket-Region"); region != "" {
				e.Advice = "set the region to " + region
			}
		}
	}
	return e
}

// describeWhiteSpace names white space around a key that the server has rejected with an error of this kind, or
// returns "".
func (s *Store) describeWhiteSpace(kind error) string {
	switch {
	case errors.Is(kind, storage.ErrAccessKey):
		return setting.DescribeWhiteSpace("the access key", cmp.Or(s.o.AccessKeyID, os.Getenv("AWS_ACCESS_KEY_ID")))
	case errors.Is(kind, storage.ErrSecretKey):
		secret := cmp.Or(s.o.SecretAccessKey, os.Getenv("AWS_SECRET_ACCESS_KEY"))
		return setting.DescribeWhiteSpace("the secret key", secret)
	}

	return ""
}

// codes contains the error codes that determine the class.
var codes = map[string]error{
	"NoSuchKey": fs.ErrNotExist, "NoSuchVersion": fs.ErrNotExist, "NotFound": fs.ErrNotExist,
	"PreconditionFailed": storage.ErrExists,
	"NoSuchBucket":       storage.ErrNoBucket, "InvalidBucketName": storage.ErrNoBucket,
	"InvalidAccessKeyId":    storage.ErrAccessKey,
	"SignatureDoesNotMatch": storage.ErrSecretKey,
	"RequestTimeTooSkewed":  storage.ErrClock, "RequestInTheFuture": storage.ErrClock,
	"ExpiredToken": storage.ErrExpired, "ExpiredTokenException": storage.ErrExpired,
	"TokenRefreshRequired": storage.ErrExpired, "RequestExpired": storage.ErrExpired,
	"PermanentRedirect": storage.ErrRegion, "TemporaryRedirect": storage.ErrRegion,
	"AuthorizationHeaderMalformed":       storage.ErrRegion,
	"IllegalLocationConstraintException": storage.ErrRegion,
	"AccessDenied":                       storage.ErrDenied, "AllAccessDisabled": storage.ErrDenied,
	"AccountProblem": storage.ErrDenied, "InvalidToken": storage.ErrDenied,
	"QuotaExceeded": storage.ErrFull, "InsufficientStorage": storage.ErrFull, "StorageFull": storage.ErrFull,
	"XMinioStorageFull": storage.ErrFull, "XMinioAdminBucketQuotaExceeded": storage.ErrFull,
	"InvalidObjectState": storage.ErrArchived, "NoSuchUpload": storage.ErrRefused,
	"SlowDown": storage.ErrBusy, "ServiceUnavailable": storage.ErrBusy, "Throttling": storage.ErrBusy,
	"ThrottlingException": storage.ErrBusy,
	"TooManyRequests":     storage.ErrBusy, "RequestLimitExceeded": storage.ErrBusy,
	"BandwidthLimitExceeded":    storage.ErrBusy,
	"ExistingObjectIsDirectory": storage.ErrKey, "ObjectParentIsFile": storage.ErrKey,
	"XMinioParentIsObject": storage.ErrKey,
}

// passing contains the codes of answers below 500 after which a second attempt may succeed.
var passing = map[string]bool{
	"RequestTimeout": true, "OperationAborted": true,
	"ConditionalRequestConflict": true, "BadDigest": true, "XAmzContentSHA256Mismatch": true,
	"XAmzContentChecksumMismatch": true, "IncompleteBody": true,
}

var advice = map[error]string{
	storage.ErrAccessKey: "check AWS_ACCESS_KEY_ID, the profile, or the access key in the configuration; with an " +
		"endpoint, that it is the right server",
	storage.ErrSecretKey: "check AWS_SECRET_ACCESS_KEY, the profile, or the secret in the configuration; if the " +
		"secret is right, suspect a proxy",
	storage.ErrExpired:     "renew them: aws sso login, or a new session token",
	storage.ErrClock:       "set this machine's clock: timedatectl shows whether it is synchronised",
	storage.ErrRegion:      "set region to the bucket's",
	storage.ErrNoBucket:    "check the bucket's name, or create it",
	storage.ErrFull:        "raise the quota, or delete old backups with expire --now, which needs no room",
	storage.ErrArchived:    "restore it from the archive in the storage console, then try again",
	storage.ErrCertificate: "give the authority that signed it as ca; in a URL, add &ca=FILE (with Helm: storeCASecret)",
	storage.ErrUnreachable: "check the endpoint, the network, the name server and the proxy",
	storage.ErrNoCredentials: "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, choose a profile, or give " +
		"the machine a role",
}

func advise(kind, err error) string {
	switch {
	case errors.As(err, new(tlsPortError)):
		return "write the endpoint with https://"
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		return "the server speaks plain HTTP there: write the endpoint with http://"
	case errors.As(err, new(x509.HostnameError)):
		return "write the endpoint with one of these names, or set server_name to one; in a URL, add &server_name=NAME"
	case errors.As(err, new(notListingError)), strings.Contains(err.Error(), "made to API port"): // MinIO's console
		return "check that the endpoint is the S3 port of the server, without the name of a bucket"
	case forbidsPath(err):
		return "remove path_style"
	case errors.Is(kind, storage.ErrNoCredentials) && process.SudoUser() != "":
		return "sudo drops the variables and profiles of its user: use sudo " +
			"--preserve-env=AWS_ACCESS_KEY_ID,AWS_SECRET_ACCESS_KEY, or give the machine a role"
	case errors.Is(kind, storage.ErrUnreachable):
		return cmp.Or(network.ExplainProxyError(err), advice[kind])
	}
	return advice[kind]
}

// kindOf returns the class of an error of the SDK, or nil.
func kindOf(err error) error {
	name, st := errorCode(err), status(err)
	if kind := codes[name]; kind != nil {
		return kind
	}
	switch {
	case passing[name]:
		return nil
	case errors.As(err, new(notListingError)):
		return storage.ErrRefused
	case st == 0:
		return kindOfConnectionError(err)
	}
	return kindOfStatus(st)
}

// kindOfStatus returns the class of an answer without a known code, or nil.
func kindOfStatus(st int) error {
	switch {
	case st == http.StatusNotFound:
		return fs.ErrNotExist
	case st == http.StatusUnauthorized, st == http.StatusForbidden:
		return storage.ErrDenied
	case st == http.StatusMovedPermanently, st == http.StatusTemporaryRedirect:
		return storage.ErrRegion
	case st == http.StatusPreconditionFailed:
		return storage.ErrExists
	case st == http.StatusInsufficientStorage:
		return storage.ErrFull
	case st == http.StatusServiceUnavailable, st == http.StatusTooManyRequests:
		return storage.ErrBusy
	case st == http.StatusRequestTimeout, st >= 500 && st != http.StatusNotImplemented:
		return nil
	case st >= 300:
		return storage.ErrRefused
	}
	return nil
}

// kindOfConnectionError returns the class of an error before the server has answered.
func kindOfConnectionError(err error) error {
	var (
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   x509.CertificateInvalidError
		verify    *tls.CertificateVerificationError
	)
	if errors.As(err, &authority) || errors.As(err, &host) || errors.As(err, &invalid) || errors.As(err, &verify) {
		return storage.ErrCertificate
	}
	text := err.Error()
	if strings.Contains(text, "get identity") {
		if strings.Contains(strings.ToLower(text), "expired") {
			return storage.ErrExpired
		}
		return storage.ErrNoCredentials
	}
	var network net.Error
	if errors.As(err, &network) || errors.Is(err, errStalled) || errors.Is(err, storage.ErrSilent) ||
		errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, io.EOF) {
		return storage.ErrUnreachable
	}
	if sent, ok := errors.AsType[*smithyhttp.RequestSendError](err); ok && sent.ConnectionError() {
		return storage.ErrUnreachable
	}
	return nil
}
