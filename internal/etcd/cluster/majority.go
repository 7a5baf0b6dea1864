package cluster

import "slices"

// Only returns a client for the endpoints of some members. It shares the connections of c, and must not be closed.
func (c *Client) Only(members []MemberStatus) *Client {
	isOther := func(e *endpoint) bool {
		return !slices.ContainsFunc(members, func(s MemberStatus) bool { return s.Endpoint == e.name })
	}
	return &Client{options: c.options, endpoints: slices.DeleteFunc(slices.Clone(c.endpoints), isOther)}
}
