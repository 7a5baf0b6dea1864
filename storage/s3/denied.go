package s3

import (
	"context"
	"errors"
	"io/fs"
	"strings"

	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"github.com/requorum/requorum/storage"
)

// rights contains the IAM action that each request needs. A request for one version of an object can need the action
// with the suffix Version, if hasVersionRight reports it. MinIO asks for the plain one then, too.
var rights = map[string]string{
	"PutObject":               "s3:PutObject",
	"CreateMultipartUpload":   "s3:PutObject",
	"UploadPart":              "s3:PutObject",
	"CompleteMultipartUpload": "s3:PutObject",
	"AbortMultipartUpload":    "s3:AbortMultipartUpload",
	"ListMultipartUploads":    "s3:ListBucketMultipartUploads",
	"GetObject":               "s3:GetObject",
	"HeadObject":              "s3:GetObject",
	"DeleteObject":            "s3:DeleteObject",
	"ListObjects":             "s3:ListBucket",
	"ListObjectsV2":           "s3:ListBucket",
	"ListObjectVersions":      "s3:ListBucketVersions",
	"GetObjectRetention":      "s3:GetObjectRetention",
	"PutObjectRetention":      "s3:PutObjectRetention",
}

// hasVersionRight reports whether IAM has a separate action for the versions of an object.
func hasVersionRight(right string) bool { return right == "s3:GetObject" || right == "s3:DeleteObject" }

// explainDenial names the request that the server has denied, and the right or the setting that the request needs.
func (s *Store) explainDenial(err error) string {
	const checkPolicies = "check the policies of the user and of the bucket"
	switch errorCode(err) {
	case "InvalidToken":
		return "check AWS_SESSION_TOKEN, or session_token in the configuration"
	case "AccountProblem", "AllAccessDisabled":
		return "ask the provider why the account or the bucket is disabled"
	}
	op, ok := errors.AsType[*smithy.OperationError](err)
	if !ok || rights[op.OperationName] == "" {
		return checkPolicies
	}

	right := rights[op.OperationName]
	usesKMS := strings.HasPrefix(s.o.SSE, "aws:kms") && (right == "s3:PutObject" || right == "s3:GetObject")
	if hasVersionRight(right) && isAboutVersion(err) {
		right += " and " + right + "Version"
	}
	text := "the request " + op.OperationName + " needs " + right + ": " + checkPolicies
	switch {
	case usesKMS:
		text += "; the KMS key needs kms:GenerateDataKey and kms:Decrypt, also for putting"
	case right == "s3:PutObject" && s.o.SSE == "":
		text += "; if they demand encryption, set sse"
	}
	return text
}

// deniedOrMissing returns the error for a denied read. Ceph denies the request for a missing key if the credentials may
// list only a prefix. So the error for a key that is not listed is fs.ErrNotExist, and [storage.ErrDenied] too.
func (s *Store) deniedOrMissing(ctx context.Context, key string, err error) error {
	denial := s.wrapError(ctx, "get", key, err)
	if _, exists, err := s.find(ctx, key); exists || err != nil {
		return denial
	}
	return &storage.Error{Op: "get", Store: s.name, Key: key, Kind: fs.ErrNotExist, Err: denial}
}

// isAboutVersion reports whether a failed request has named a version of an object.
func isAboutVersion(err error) bool {
	failed, ok := errors.AsType[*smithyhttp.ResponseError](err)
	return ok && failed.Response != nil && failed.Response.Response != nil && failed.Response.Request != nil &&
		failed.Response.Request.URL.Query().Has("versionId")
}
