package check

import (
	"fmt"
	"strings"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/message"
)

// This file judges whether the endpoints are those of the cluster.

// endpoints reports endpoints without a member, and members without an endpoint.
func (j *judgement) endpoints() {
	for _, m := range j.Members {
		if j.IsWrongEndpoint(m) {
			what := fmt.Sprintf("the endpoint %s fails, and all members answer at other ones (%s)", m.Endpoint,
				diagnosis.FailureOf(m.Err).What)
			j.add(message.Warning, ProblemUnasked, m.Endpoint, what, "correct this endpoint, or remove it")
		}
	}

	switch withheld := j.WithheldURLs(); {
	case j.IsProxied:
		j.add(message.UnknownSeverity, ProblemUnasked, "",
			"the endpoint is a gRPC proxy, so it is unknown whether all members run",
			"name the client URL of every member in endpoints")
	case j.Unasked > 0 && len(withheld) > 0:
		j.add(message.Warning, ProblemUnasked, "", fmt.Sprintf("%d of %d voting members are neither watched nor used for "+
			"backups, because the password would go to their machines unencrypted", len(withheld), j.Voters),
			"give them https URLs, or allow that by adding "+strings.Join(withheld, ",")+" to endpoints")
	case j.Unasked > j.Unaskable() && j.Answered():
		j.add(message.Warning, ProblemUnasked, "", fmt.Sprintf("%d of %d voting members cannot be reached at the URLs that "+
			"they advertise, so it is unknown whether they run", j.Unasked, j.Voters),
			"start them, or add URLs at which they respond to endpoints")
	}
}
