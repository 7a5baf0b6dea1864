package etcd

import "slices"

// Only returns a client for the endpoints of some members. It shares the connections of c, and must not be closed.
func (c *Client) Only(members []MemberStatus) *Client {
	isOther := func(e *endpoint) bool {
		return !slices.ContainsFunc(members, func(s MemberStatus) bool { return s.Endpoint == e.name })
	}
	return c.with(slices.DeleteFunc(slices.Clone(c.endpoints), isOther)...)
}

// Responsive returns a client without the endpoints that are unresponsive in all, a result of [Client.Status]. It
// shares the connections of c, and must not be closed.
func (c *Client) Responsive(all []MemberStatus) *Client {
	isUnresponsive := func(e *endpoint) bool {
		return slices.ContainsFunc(all, func(s MemberStatus) bool { return s.Endpoint == e.name && s.IsUnresponsive() })
	}
	return c.with(slices.DeleteFunc(slices.Clone(c.endpoints), isUnresponsive)...)
}

// with returns a client for some endpoints of c. It must not be closed.
func (c *Client) with(endpoints ...*endpoint) *Client {
	return &Client{options: c.options, typed: c.typed, endpoints: endpoints}
}

// Majority returns c and all, a result of [Client.Status], without the members that findStrays returns. Requests of
// this client never reach them. It must not be closed.
func (c *Client) Majority(all []MemberStatus) (*Client, []MemberStatus) {
	strays := findStrays(all)
	if len(strays) == 0 {
		return c, all
	}
	own := slices.DeleteFunc(slices.Clone(all), func(s MemberStatus) bool { return strays[s.Endpoint] })
	return c.Only(own), own
}

// findStrays returns the endpoints that answer for another cluster than most endpoints do, as a member does that was
// installed again. The majority must have a leader. Without such a majority, the result is empty.
func findStrays(all []MemberStatus) map[string]bool {
	voters := map[uint64][]uint64{} // by cluster
	strays := map[string]bool{}
	for _, s := range all {
		if s.Err == nil && s.Leader != 0 && !s.IsLearner && !slices.Contains(voters[s.ClusterID], s.MemberID) {
			voters[s.ClusterID] = append(voters[s.ClusterID], s.MemberID)
		}
	}
	for id, members := range voters {
		for _, s := range all {
			if 2*len(members) > len(all) && s.Err == nil && s.ClusterID != id {
				strays[s.Endpoint] = true
			}
		}
	}
	return strays
}
