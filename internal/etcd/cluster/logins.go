package cluster

import (
	"context"
	"sync"
)

type loginsKey struct{}

// WithSharedLogins returns a context in which all requests of all clients log in to each member once. A login costs the
// member a hash of the password, which is slow on purpose.
//
// The context must not outlast a restore: a member lets a request wait if its token is from a later raft index.
func WithSharedLogins(ctx context.Context) context.Context {
	return context.WithValue(ctx, loginsKey{}, &logins{})
}

// logins has a *login for each account.
type logins struct{ byAccount sync.Map }

// An account is a user at one member.
type account struct{ host, username, password string }

// A login is the token of an account.
type login struct {
	turn  chan struct{} // is full while a request uses token
	token string        // "" until a login has succeeded
}

// authenticate gives e the token of an earlier login, or logs in. An error is not shared.
func (all *logins) authenticate(ctx context.Context, c *Client, e *endpoint) error {
	key := account{host: e.host, username: c.options.Username, password: c.options.Password}
	found, _ := all.byAccount.LoadOrStore(key, &login{turn: make(chan struct{}, 1)})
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
