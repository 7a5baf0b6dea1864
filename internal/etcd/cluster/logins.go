package cluster

import (
	"context"
	"errors"
	"sync"
)

type loginsKey struct{}

// WithSharedLogins returns a context in which all requests of all clients log in to each member once. A login costs the
// member a hash of the password, which is slow on purpose. If ctx shares logins already, these stay.
func WithSharedLogins(ctx context.Context) context.Context {
	if loginsIn(ctx) != nil {
		return ctx
	}
	return context.WithValue(ctx, loginsKey{}, &logins{})
}

// WithoutSharedLogins returns a context in which each client logs in by itself.
func WithoutSharedLogins(ctx context.Context) context.Context {
	return context.WithValue(ctx, loginsKey{}, (*logins)(nil))
}

// ForgetLogins drops the shared logins of ctx. It must be called before members start on other data, because a member
// lets a request wait if its token is from a later raft index.
func ForgetLogins(ctx context.Context) {
	if all := loginsIn(ctx); all != nil {
		all.byAccount.Clear()
	}
}

func loginsIn(ctx context.Context) *logins {
	all, _ := ctx.Value(loginsKey{}).(*logins)
	return all
}

// logins has a *login for each account.
type logins struct{ byAccount sync.Map }

// An account is a user at one member.
type account struct{ host, username, password string }

func (c *Client) accountAt(e *endpoint) account {
	return account{host: e.host, username: c.options.Username, password: c.options.Password}
}

// A login is the token of an account.
type login struct {
	turn  chan struct{} // is full while a request uses token
	token string        // "" until a login has succeeded
}

// authenticate gives e the token of an earlier login, or logs in. An error is not shared.
func (all *logins) authenticate(ctx context.Context, c *Client, e *endpoint) error {
	found, _ := all.byAccount.LoadOrStore(c.accountAt(e), &login{turn: make(chan struct{}, 1)})
	shared := found.(*login)

	select {
	case shared.turn <- struct{}{}:
		defer func() { <-shared.turn }()
	case <-ctx.Done():
		return c.logIn(ctx, e) // it fails at once, like any login without an answer
	}

	switch {
	case e.token.isSet(): // by another request of this client
		return nil
	case shared.token != "":
		e.token.set(shared.token)
		return nil
	}
	err := c.logIn(ctx, e)
	shared.token = e.token.get()
	return err
}

// forgetLogin drops the token of e, also for the clients that have not taken it yet.
func (c *Client) forgetLogin(ctx context.Context, e *endpoint) {
	if all := loginsIn(ctx); all != nil {
		all.byAccount.Delete(c.accountAt(e))
	}
	e.token.set("")
}

// forgetUnanswered drops a shared login after a request without an answer, because the member may return on other data.
func (c *Client) forgetUnanswered(ctx context.Context, e *endpoint, err error) {
	isShared := loginsIn(ctx) != nil && e.token.get() != ""
	isUnanswered := errors.Is(err, ErrUnreachable) || errors.Is(err, context.DeadlineExceeded)
	if isShared && isUnanswered {
		c.forgetLogin(ctx, e)
	}
}
