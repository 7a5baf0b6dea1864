package storage

import "context"

// A Request has the options of a call of a [Store]. A store ignores those that it does not know.
//
// It travels in the context, because that alone passes a decorator that has only the four methods. Another program's
// decorator would otherwise drop a lock or a version, without any error.
type Request struct {
	History        bool   // see [WithHistory]
	Version        string // see [WithVersion]
	Lock           bool   // see [WithLock]
	UniformNames   bool   // see [WithUniformNames]
	ExpectsHistory bool   // see [WithHistoryNext]
	// Folders lets List yield one object for all that are in a folder directly below its prefix. The key of this object
	// is the folder, with a slash at its end. See [ListFolder].
	Folders bool

	isUrgent       bool
	hasOtherStores bool // that can serve instead
}

type requestKey struct{}

// RequestOf returns the request of a context.
func RequestOf(ctx context.Context) Request {
	r, _ := ctx.Value(requestKey{}).(Request)
	return r
}

func withRequest(ctx context.Context, change func(*Request)) context.Context {
	r := RequestOf(ctx)
	change(&r)
	return context.WithValue(ctx, requestKey{}, r)
}

// WithHistory makes List include hidden keys and set Object.History, if versions can be listed.
func WithHistory(ctx context.Context) context.Context {
	return withRequest(ctx, func(r *Request) { r.History = true })
}

// WithHistoryNext announces that a listing [WithHistory] follows. A store that must first find out whether it has
// versions does that during this listing.
func WithHistoryNext(ctx context.Context) context.Context {
	return withRequest(ctx, func(r *Request) { r.ExpectsHistory = true })
}

// WithVersion makes Get read one version. An empty id is the present one.
func WithVersion(ctx context.Context, id string) context.Context {
	return withRequest(ctx, func(r *Request) { r.Version = id })
}

// WithLock makes Put lock the object by the store's [LockRule].
func WithLock(ctx context.Context) context.Context {
	return withRequest(ctx, func(r *Request) { r.Lock = true })
}

// WithUniformNames returns the context for listing a folder in which no name of a folder begins with another one. All
// servers that sort agree about their order. So a listing can begin at any name, and pass on its first page at once.
func WithUniformNames(ctx context.Context) context.Context {
	return withRequest(ctx, func(r *Request) { r.UniformNames = true })
}

// WithUrgency lets calls that cannot be repeated later pass the open circuit breaker of [Spare].
func WithUrgency(ctx context.Context) context.Context {
	return withRequest(ctx, func(r *Request) { r.isUrgent = true })
}
