package wiring

import (
	"cmp"
	"context"
	"os"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/repair"
)

// AnswersByDefault reports whether something listens where a command without --endpoints expects etcd.
func (f *SourceFlags) AnswersByDefault(ctx context.Context) bool {
	endpoint, _, _ := strings.Cut(cmp.Or(os.Getenv("ETCDCTL_ENDPOINTS"), cluster.DefaultEndpoint), ",")
	if !strings.Contains(endpoint, "://") {
		endpoint = "http://" + endpoint
	}
	return repair.Dialer(repair.DialDirectly).Answers(ctx, endpoint)
}
