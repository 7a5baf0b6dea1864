package etcd

import (
	"errors"
	"slices"

	"github.com/requorum/requorum/internal/network"
)

// This file decides where the password may go unencrypted. An endpoint that gets no password gets no token either.

// ErrPasswordWithheld means that a member needs a login, and [Options.WithholdsPassword] forbids it. It comes with
// [ErrAuth].
var ErrPasswordWithheld = errors.New("the password is withheld")

// WithholdsPassword reports whether an endpoint is asked without the password, because that would go over http to
// another machine, and the user has chosen no such address.
func (o Options) WithholdsPassword(endpoint string) bool {
	chosen := o.Chosen
	if chosen == nil {
		chosen = o.Endpoints
	}
	return o.Username != "" && o.isExposed(endpoint) && !slices.Contains(o.Tunneled, endpoint) &&
		!slices.ContainsFunc(chosen, o.isExposed)
}

// isExposed reports whether an endpoint is an http address of another machine.
func (o Options) isExposed(endpoint string) bool {
	u, err := parseEndpoint(o.HTTPURL(endpoint), o.TLS != nil)
	return err == nil && u.Scheme == "http" && !network.IsThisMachine(u.Hostname())
}

// WithheldURLs returns by member id a client URL that [Client.Follow] leaves out only to protect the password.
func (c *Client) WithheldURLs(members []Member) map[uint64]string {
	urls := map[uint64]string{}
	for _, m := range members {
		if at := slices.IndexFunc(m.ClientURLs, c.options.WithholdsPassword); at >= 0 && !c.usesTLS() {
			urls[m.ID] = m.ClientURLs[at]
		}
	}
	return urls
}

// diagnoseWithheld returns why an endpoint without the password was rejected.
func (e *endpoint) diagnoseWithheld() *diagnosis {
	return &diagnosis{what: "etcd needs the password, which is not sent over http to another machine unasked",
		advice:    "to send it unencrypted, add " + e.name + " to endpoints, or to --endpoints",
		sentinels: []error{ErrPasswordWithheld, ErrAuth}}
}
