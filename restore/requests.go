package restore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/requorum/requorum/internal/diagnosis"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/storage/catalog"
)

// This file has the request of each operation. The operator's answers are named after their flags.

// A Request asks for a restore.
type Request struct {
	At             string // can also be [BeforeKey] and a key
	From           string
	ReplaceHealthy string // the cluster's name, if it may be replaced although it serves
	OtherCluster   bool   // another cluster's data may be installed
	DiscardBackups bool   // with FromEmpty: backups that exist and cannot be read are given up
	Resume         bool   // there must be an unfinished run to resume
	Rebuild
	Review
}

// A RollbackRequest asks to undo a run.
type RollbackRequest struct {
	Run           string // empty for the latest one
	DiscardWrites bool   // what clients wrote since the run may be given up
	WithoutHold   bool   // etcd may open on the old data dirs, which hold no agents
	Rebuild
	Review
}

// A ReplaceRequest asks to replace one member.
type ReplaceRequest struct {
	Member         string
	ReplaceHealthy string   // the member's name, if it may be replaced although it serves or is ahead
	Fenced         []string // members that are surely powered off, and whose place it may take
	OtherCluster   bool     // its disk may have another cluster's data
	Resume         bool     // there must be an unfinished run to resume
	TakeOver       string   // the run whose dead owner's locks may be taken
	Review
}

// A PruneRequest asks to remove old data dirs.
type PruneRequest struct {
	Run           string // that kept the dirs; empty for all runs
	DryRun        bool   // the dirs are only returned, also beside a refusal
	DiscardWrites bool   // what no backup has may be given up
	PruneUnproven bool   // the dirs of runs that did not end well may be removed
	// Save stores a checked database as a saved import, and returns it. It is called for old data dirs that no backup
	// has. Without Save, their removal is refused.
	Save func(ctx context.Context, db *os.File, reason string) (catalog.Snapshot, error)
	// Unproven returns what an ended run did not prove and no one has acknowledged, or "". It can be nil.
	Unproven func(ctx context.Context, run string) (string, error)
}

// A SurveyRequest asks for the state of the members, their disks and the agents.
type SurveyRequest struct {
	// Endpoints are asked together with the client URLs. The members of the result are those at the endpoints.
	Endpoints []string
	// Gone are the members whose machines stay off. They count as left out and fenced.
	Gone []string
	// Complete can add to the answers of the endpoints while the disks are read. Needed.
	Complete func(diagnosis.Survey) diagnosis.Survey
}

// Rebuild is what a restore and a rollback need to know to build a cluster anew.
type Rebuild struct {
	Answers
	Without       []string          // members left out
	Gone          []string          // members whose machines are given up, with the rows that only they have
	PatroniConfig map[string][]byte // as in [agents.Options]
	ControlPlane  kube.HostFlags    // allows hosts whose certificates and keys do not fit a state of Kubernetes
	TakeOver      string            // the run whose dead owner's locks may be taken
}

// A Review is how a plan is judged before it changes anything. The zero value executes every plan.
type Review struct {
	// DryRun changes nothing. The plan goes to Confirm, if that is set, and the run ends with [ErrDeclined] whatever
	// the answer is.
	DryRun bool
	// Askable returns an error if Confirm cannot ask, such as without a terminal. The plan has only its kind and
	// members yet: it is called before anything is fetched. nil means that Confirm can ask.
	Askable func(plan Plan) error
	// CheckPlan gets each new plan before anything is asked or changed. Its error ends the run. It can be nil.
	CheckPlan func(ctx context.Context, plan Plan) error
	// Confirm shows the plan and asks whether to execute it. A yes also gives up the Unreported of the plan's Gate.
	// nil executes the plan, and gives nothing up.
	Confirm func(ctx context.Context, plan Plan) (bool, error)
}

// FromEmpty is the value of Request.From for a new, empty cluster: nothing is restored, and the agents' programs write
// their keys again. It is refused as long as anything of the old cluster can be read.
const FromEmpty = "empty"

// BeforeKey begins a [Request.At] that names a key. It means the state before the last change of this key.
const BeforeKey = "before:"

// Answers are the operator's answers to refusals. A resumed run takes them from its plan.
type Answers struct {
	Fenced           []string `json:"fenced,omitempty"` // members that are surely powered off
	KeepLeased       []string `json:"keep_leased,omitempty"`
	DropLeased       []string `json:"drop_leased,omitempty"`
	PatroniSync      string   `json:"patroni_sync,omitempty"`
	OpenPaused       bool     `json:"open_paused,omitempty"`
	AcceptUnverified []string `json:"accept_unverified,omitempty"`
	SetPassword      bool     `json:"set_password,omitempty"` // gives the user of Credentials its password
}

// An intent is any request, in the one form that planning and execution read. All kinds of run share these, because a
// rollback can be a restore.
type intent struct {
	Request
	DiscardWrites, WithoutHold, PruneUnproven bool
}

func (q RollbackRequest) intent() intent {
	return intent{Rebuild: q.Rebuild, Review: q.Review, DiscardWrites: q.DiscardWrites, WithoutHold: q.WithoutHold}
}

func (q ReplaceRequest) intent() intent {
	return intent{ReplaceHealthy: q.ReplaceHealthy, Fenced: q.Fenced, OtherCluster: q.OtherCluster, Resume: q.Resume,
		TakeOver: q.TakeOver, Review: q.Review}
}

// check returns an error if the request names another cluster, or a member that the cluster lacks.
func (q Request) check(o *Options) error {
	var otherCluster error
	if q.ReplaceHealthy != "" && q.ReplaceHealthy != o.Cluster {
		otherCluster = fmt.Errorf("--replace-healthy %s: the cluster to restore is %s", q.ReplaceHealthy, o.Cluster)
	}
	return errors.Join(o.checkWithout(q.Without), otherCluster)
}

// checkWithout returns an error for each name that no member has.
func (o *Options) checkWithout(names []string) error {
	var errs []error
	for _, name := range names {
		if !slices.Contains(namesOf(o.Members), name) {
			errs = append(errs, fmt.Errorf("--without %s: cluster %s has no such member", name, o.Cluster))
		}
	}
	return errors.Join(errs...)
}
