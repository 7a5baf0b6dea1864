package etcd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/internal/setting"
)

// Errors that an [Error] can wrap.
var (
	// ErrUnreachable means that the endpoint did not respond, for any reason.
	ErrUnreachable = errors.New("endpoint unreachable")
	// ErrTLS means that the TLS handshake failed, usually because of a certificate. It comes with ErrUnreachable.
	ErrTLS = errors.New("tls")
	// ErrSilent means that the endpoint accepts connections but does not respond. It comes with ErrUnreachable.
	ErrSilent = errors.New("silent")
	// ErrAuth means that the cluster rejected the user, the password or the request of this user.
	ErrAuth = errors.New("not authorized")
	// ErrNeedsRoot means that the user does not have the root role. It comes with ErrAuth.
	ErrNeedsRoot = errors.New("the root role is needed")
	// ErrNoLeader means that the member responds but has no quorum.
	ErrNoLeader = errors.New("no leader")
	// ErrStalled means that no more data arrived from a snapshot stream.
	ErrStalled = errors.New("the snapshot stream stalled")
	// ErrCompacted means that the requested revision is compacted.
	ErrCompacted = errors.New("revision compacted")
	// ErrFutureRevision means that the member has not reached the requested revision yet.
	ErrFutureRevision = errors.New("revision not reached yet")
	// ErrTooLarge means that etcd rejected a request for its bytes or its number of operations, without executing it.
	ErrTooLarge = errors.New("request too large")

	errLearner = errors.New("learner")
)

// Error is a failed request to one endpoint, with the reason and advice for a person.
type Error struct {
	Op       string // operation, such as "status" or "snapshot"
	Endpoint string // as configured
	What     string // what requorum found
	Advice   string // what to try, or ""
	Err      error  // the cause and some of the errors above
}

func (e *Error) Error() string {
	text := fmt.Sprintf("%s from %s: %s", e.Op, e.Endpoint, e.What)
	if e.Advice != "" {
		text += " (" + e.Advice + ")"
	}
	return text
}

func (e *Error) Unwrap() error { return e.Err }

// authenticateError is an error of the Authenticate call itself.
type authenticateError struct{ error }

func (e authenticateError) Unwrap() error { return e.error }

// serverError returns the error of etcd that err stands for, so that errors.Is works. Before 3.5, servers return some
// errors of maintenance calls with other texts.
func serverError(err error) error {
	switch rpctypes.ErrorDesc(err) {
	case "auth: permission denied":
		return rpctypes.ErrPermissionDenied
	case "auth: user not found":
		return rpctypes.ErrUserNotFound
	case "auth: user name is empty":
		return rpctypes.ErrUserEmpty
	case "auth: invalid auth token":
		return rpctypes.ErrInvalidAuthToken
	case "auth: revision in header is old":
		return rpctypes.ErrAuthOldRevision
	}
	return rpctypes.Error(err)
}

func isAuthDisabled(err error) bool {
	return err != nil && errors.Is(serverError(err), rpctypes.ErrAuthNotEnabled)
}

func isTokenRejected(err error) bool {
	err = serverError(err)
	return errors.Is(err, rpctypes.ErrInvalidAuthToken) || errors.Is(err, rpctypes.ErrAuthOldRevision) ||
		errors.Is(err, rpctypes.ErrUserEmpty)
}

// explain turns the error of a request into an [Error]. ctx must be the context of the caller, without the timeout of
// this request. If ctx has ended, explain returns its cause.
func (c *Client) explain(
	ctx context.Context, e *endpoint, op string, limit time.Duration, err error,
) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%s from %s: %w", op, e.name, context.Cause(ctx))
	}
	if explained := new(Error); errors.As(err, &explained) {
		return err
	}
	authenticating := false
	if a := (authenticateError{}); errors.As(err, &a) {
		authenticating, err = true, a.error
	}
	cause := serverError(err)
	user := c.options.Username
	if user == "" && isDenied(cause) {
		user = c.certificateUser()
	}
	d := diagnoseRejection(cause, op, user, c.options.Password)
	if d != nil && c.options.Username != "" && !e.logsIn {
		d = e.diagnoseWithheld()
	}
	if d == nil {
		d = diagnoseResponse(ctx, cause, authenticating)
	}
	if d == nil {
		d = e.diagnoseConnection(ctx, err, limit, authenticating)
		// If the deadline of the caller passed before a connection was open, nothing is known about the endpoint.
		if ctx.Err() != nil && (d == nil || !slices.Contains(d.sentinels, ErrSilent)) {
			return fmt.Errorf("%s from %s: %w", op, e.name, context.Cause(ctx))
		}
	}
	if d == nil {
		d = &diagnosis{what: strings.TrimPrefix(rpctypes.ErrorDesc(cause), "etcdserver: ")}
	}
	return &Error{Op: op, Endpoint: e.name, What: d.what, Advice: d.advice,
		Err: errors.Join(append(d.sentinels, d.err, cause)...)}
}

// isDenied reports whether a user lacks a right. The user of a certificate need not exist.
func isDenied(cause error) bool {
	return errors.Is(cause, rpctypes.ErrPermissionDenied) || errors.Is(cause, rpctypes.ErrUserNotFound)
}

// diagnoseRejection returns why etcd rejected the user or the user's request, or nil for another error.
func diagnoseRejection(cause error, op, user, password string) *diagnosis {
	switch {
	case errors.Is(cause, rpctypes.ErrAuthFailed):
		what := fmt.Sprintf("etcd does not accept user %q with this password", user)
		if space := setting.DescribeWhiteSpace("the password", password); space != "" {
			what += ": " + space
		}
		return &diagnosis{what: what,
			advice:    "correct username and password_file, or --username and --password-file",
			sentinels: []error{ErrAuth}}
	case errors.Is(cause, rpctypes.ErrUserEmpty) && user == "":
		return &diagnosis{what: "etcd has authentication enabled and no user name is configured",
			advice:    "set username and password_file, or --username and --password-file, for a user with the root role",
			sentinels: []error{ErrAuth}}
	case isTokenRejected(cause):
		return &diagnosis{
			what: fmt.Sprintf("etcd does not accept the token it gave user %q: %v", user,
				rpctypes.ErrorDesc(cause)),
			advice:    "try again; if it lasts, the members disagree about their users",
			sentinels: []error{ErrAuth}}
	case isDenied(cause) && needsRoot(op):
		return &diagnosis{what: fmt.Sprintf("user %q lacks the root role, which etcd demands for %s", user, op),
			advice:    "try: etcdctl user grant-role " + userOrPlaceholder(user) + " root",
			sentinels: []error{ErrNeedsRoot, ErrAuth}}
	case errors.Is(cause, rpctypes.ErrPermissionDenied):
		return &diagnosis{what: fmt.Sprintf("user %q is not permitted to do this", user),
			advice:    "grant it the root role: etcdctl user grant-role " + userOrPlaceholder(user) + " root",
			sentinels: []error{ErrAuth}}
	}
	return nil
}

// quorumErrors are the errors of a member that has no quorum.
var quorumErrors = []error{rpctypes.ErrNoLeader, rpctypes.ErrTimeout, rpctypes.ErrTimeoutDueToLeaderFail,
	rpctypes.ErrTimeoutDueToConnectionLost, rpctypes.ErrLeaderChanged, rpctypes.ErrTimeoutWaitAppliedIndex,
	rpctypes.ErrUnhealthy}

// diagnoseResponse returns why a member that responds cannot execute a request, or nil for another error.
func diagnoseResponse(ctx context.Context, cause error, authenticating bool) *diagnosis {
	switch {
	case rpctypes.ErrorDesc(cause) == rpctypes.ErrorDesc(rpctypes.ErrGRPCNotSupportedForLearner):
		return &diagnosis{what: "this member is a learner, which rejects most requests", sentinels: []error{errLearner}}
	case errors.Is(cause, rpctypes.ErrCompacted):
		return &diagnosis{what: "that revision is compacted away", sentinels: []error{ErrCompacted}}
	case errors.Is(cause, rpctypes.ErrFutureRev):
		return &diagnosis{what: "this member has not reached that revision", sentinels: []error{ErrFutureRevision}}
	case errors.Is(cause, rpctypes.ErrTooManyOps), errors.Is(cause, rpctypes.ErrRequestTooLarge),
		strings.Contains(rpctypes.ErrorDesc(cause), "received message larger than max"): // gRPC has no own code for it
		return &diagnosis{what: strings.TrimPrefix(rpctypes.ErrorDesc(cause), "etcdserver: "),
			sentinels: []error{ErrTooLarge}}
	case errors.Is(cause, rpctypes.ErrNoSpace):
		return &diagnosis{what: "the database has reached its quota (NOSPACE)",
			advice: "free space with " + message.Mention(ctx, "defrag", "--compact")}
	case slices.ContainsFunc(quorumErrors, func(target error) bool { return errors.Is(cause, target) }):
		what := "the member has no quorum: "
		if authenticating {
			what = "etcd checks passwords only while it has a quorum: "
		}
		return &diagnosis{what: what + rpctypes.ErrorDesc(cause), advice: "look at the other members",
			sentinels: []error{ErrNoLeader}}
	}
	return nil
}

// diagnoseConnection returns why a member did not respond in time, or nil for another error. limit is the timeout of
// the request.
func (e *endpoint) diagnoseConnection(
	ctx context.Context, err error, limit time.Duration, authenticating bool,
) *diagnosis {
	code := status.Code(err)
	if code != codes.Unavailable && code != codes.DeadlineExceeded && code != codes.Canceled {
		return nil
	}
	d := e.diagnose(ctx)
	switch {
	case d != nil:
	case code != codes.DeadlineExceeded:
		d = &diagnosis{what: "the connection broke: " + status.Convert(err).Message(),
			advice: "look at the log of this member"}
	case authenticating:
		d = &diagnosis{what: fmt.Sprintf("it accepts connections but did not answer within %v", limit),
			advice: "etcd checks passwords only while it has a quorum: look at the other members"}
	default:
		d = &diagnosis{what: fmt.Sprintf("it accepts connections but did not answer within %v", limit),
			advice: "the member may be overloaded, defragmenting or without quorum"}
	}
	d.sentinels = append(d.sentinels, ErrUnreachable)
	return d
}

// needsRoot reports whether etcd requires the root role for op.
func needsRoot(op string) bool { return op == opSnapshot || op == opHashKV }

// userOrPlaceholder returns the user name for a command in an error message.
func userOrPlaceholder(user string) string {
	if user == "" {
		return "NAME"
	}
	return user
}
