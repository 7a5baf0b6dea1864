package setup

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/requorum/requorum/cluster"
	"github.com/requorum/requorum/cluster/names"
	"github.com/requorum/requorum/config"
	"github.com/requorum/requorum/internal/disk"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
)

// An InitRequest has the settings that the operator has chosen. They replace questions, and what [Init] would find out.
type InitRequest struct {
	cluster.Source // with complete URLs

	File string // of the configuration, which need not exist
	Name string // of the cluster; can be empty
	// Load reads File as every command does. Init calls it after each change of the file.
	Load func() (*config.Config, error)

	Encrypt     bool                // with requorum.key, which is created unless it exists
	StatefulSet *config.StatefulSet // whose pods are the members, or nil
	DataDir     string              // see [Search]
	SSHUser     string              // see [Search]
	Cron        bool                // cron takes the backups, and no service
	DailyCheck  bool                // enable the daily check without a question
	// ShareSecrets saves the credentials of this shell also without a service or cron.
	ShareSecrets bool

	IsInteractive bool // the operator can answer [InitQuestions.Confirm]
	IsBrief       bool // leave out the notes that need no action
}

// ChoosesEncryption reports whether the request decides about encryption.
func (r *InitRequest) ChoosesEncryption() bool {
	return r.Encrypt || r.Unencrypted || len(r.Recipients) > 0
}

// InitQuestions asks the operator what a request leaves open. An error ends [Init], unless the method says otherwise.
type InitQuestions interface {
	// ChooseStorage adds the stores and the encryption to a request that lacks them.
	ChooseStorage(context.Context, *InitRequest) error
	// ChooseName returns the path of one of the stored clusters, or a new name.
	ChooseName(ctx context.Context, stored []names.StoredName) (string, error)
	// ShareSecrets returns nil if the receiver may get the secrets. After an error, Init takes the backup itself.
	ShareSecrets(ctx context.Context, receiver string, secrets []string) error
	// Confirm reports whether the operator agrees.
	Confirm(context.Context, Question) (bool, error)
}

// A Question is one that the operator answers with yes or no.
type Question int

// The questions of [Init].
const (
	SwitchToCron     Question = iota // stop capturing the writes between backups
	EnableDailyCheck                 // let a timer log in on the members as root does
)

// An InitDisplay shows the results of the steps of [Init] while it runs.
type InitDisplay interface {
	// ShowMembers shows lines that the operator must add to the configuration.
	ShowMembers(text string)
	// ShowCheck shows the check of the configuration, before the first backup.
	ShowCheck(CheckResult)
	// ShowBackup shows the first backup of the named cluster.
	ShowBackup(name string, b FirstBackup)
	ReadinessDisplay
}

// An InitResult is how far [Init] has come.
type InitResult struct {
	Cluster      string
	KeyFile      string // the identity that the operator must save, or ""
	Signer       config.Signer
	Distribution kube.Distribution // that restores the cluster
	HasMembers   bool              // the file names all members, so that a restore can be planned
	HasChanged   bool              // false if everything was set up before

	// IsDown means that the configuration is written, but etcd does not serve. The fields below are then zero.
	IsDown bool

	Backup     FirstBackup // its ID is empty if Init has failed before
	CanDecrypt bool        // this machine has the key, or none is needed
	IsReady    bool        // a restore would work
	DailyCheck DailyCheck
	// ShellVariables are the credentials of the stores that only this shell has, if neither a service nor cron is set up.
	ShellVariables []string
	// Unresolved is what does not work, although a backup was taken.
	Unresolved error
}

// An InitMode is what [Init] does, depending on the configuration that exists.
type InitMode int

// The modes of [Init].
const (
	InitNew     InitMode = iota // write a configuration
	InitAnother                 // add a cluster to a configuration
	InitAgain                   // do what an earlier Init has left for a configured cluster
)

// FindInitMode returns what [Init] does with a file, for a cluster whose name can be empty.
func FindInitMode(file, name string) InitMode {
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return InitNew
	}
	if cfg, err := config.LoadTolerant(file, os.LookupEnv); name != "" && err == nil && cfg.Clusters[name] == nil {
		return InitAnother
	}
	return InitAgain
}

// An initRun is one call of [Init].
type initRun struct {
	InitRequest
	session *cluster.Session
	ask     InitQuestions
	display InitDisplay
	result  InitResult

	podFiles      []string // the certificates of a StatefulSet that were written
	hasServerCert bool     // the certificate was taken from the pods, and is etcd's own
}

// Init sets up the backups of a cluster: it writes or completes the configuration, checks it, starts the service, and
// has a backup taken. It changes nothing in etcd, keeps existing keys and settings, and can be repeated. The result is
// valid also with an error.
func Init(ctx context.Context, s *cluster.Session, request InitRequest, ask InitQuestions,
	display InitDisplay) (_ InitResult, err error) {
	r := &initRun{InitRequest: request, session: s, ask: ask, display: display}
	defer r.removeUnusedPodFiles()

	switch FindInitMode(r.File, r.Name) {
	case InitNew:
		err = r.create(ctx)
	case InitAnother:
		err = r.addCluster(ctx)
	case InitAgain:
		err = r.resume(ctx)
	}
	if err == nil && !r.result.IsDown {
		err = r.startBackups(ctx)
	}
	return r.result, err
}

// create writes a new configuration, with its keys.
func (r *initRun) create(ctx context.Context) error {
	isNamed := r.Name != "" || r.Path != ""
	r.Name = cmp.Or(r.Name, config.FoundCluster)
	found, err := r.inspect(ctx, nil)
	if err != nil {
		return err
	}
	if err := r.ask.ChooseStorage(ctx, &r.InitRequest); err != nil {
		return err
	}
	if err := tryStores(ctx, r.Stores); err != nil {
		return err
	}
	if !isNamed {
		if err := r.chooseName(ctx); err != nil {
			return err
		}
	}

	d := found.Draft(r.ConfigFlags(r.Name), cluster.Hostname())
	d.IsForCron = r.Cron
	cfg, err := config.FromFlags(d.Flags)
	if err != nil {
		return err
	}
	if os.Geteuid() != 0 { // the default is for root
		d.SpoolDir = string(cfg.SpoolDir)
	}
	if err := d.FindMountedStores(ctx); err != nil {
		return err
	}

	if err := r.savePassword(&d, "requorum.password"); err != nil {
		return err
	}
	if err := r.provideKeys(&d); err != nil {
		return err
	}
	if err := disk.WriteNew(r.File, []byte(d.Text())); err != nil {
		return err
	}
	r.note("wrote %s (%s)", r.File, d.DescribeNames())
	return r.finishDraft(ctx, d)
}

// inspect finds the cluster of the request. cfg is the configuration that gets the cluster, or nil.
func (r *initRun) inspect(ctx context.Context, cfg *config.Config) (*FoundCluster, error) {
	if r.StatefulSet != nil {
		if err := r.readStatefulSet(ctx); err != nil {
			return nil, err
		}
	}
	asked := r.ConfigFlags(r.Name)
	asked.StatefulSet = r.StatefulSet
	found, err := Inspect(ctx, r.session, asked, Search{DataDir: r.DataDir, SSHUser: r.SSHUser, Configured: cfg})
	if err != nil {
		return nil, r.askForClientCert(err)
	}
	r.note("%s", found)

	return found, found.Draft(asked, cluster.Hostname()).refusePlainPassword(r.Endpoints, "repeat this with --endpoints")
}

// refusePlainPassword returns an error if the draft has members that get the password unencrypted. Only the user can
// allow that, by naming them. how is the way to do so, and is followed by the endpoints.
func (d Draft) refusePlainPassword(chosen []string, how string) error {
	withheld := d.WithheldURLs(chosen)
	if len(withheld) == 0 {
		return nil
	}
	return message.Usage("nothing was written: the other members serve http, so etcd's password would cross the "+
		"network unencrypted. Give them https URLs, or, to allow it, %s %s", how,
		strings.Join(slices.Concat(d.Endpoints, withheld), ","))
}

// finishDraft records a draft whose files are written, and warns of its gaps.
func (r *initRun) finishDraft(ctx context.Context, d Draft) error {
	r.result = InitResult{Cluster: d.Cluster, HasMembers: d.Complete(), HasChanged: true, Distribution: d.Distribution()}
	if len(d.Signers) > 0 {
		r.result.Signer = d.Signers[0]
	}
	if d.IdentityFile == identityName {
		r.result.KeyFile = r.identityPath()
		r.note("IMPORTANT: Copy %s to a safe place, away from this machine and the backups. Without it, the "+
			"backups cannot be decrypted. `%sconfig check` lists what else a restore on another machine needs.",
			r.result.KeyFile, config.CommandPrefix(r.File))
	}
	if warning := d.Warning(); warning != "" {
		r.note("warning: %s", warning)
	}
	for _, further := range d.FurtherClusters() {
		r.note("Kubernetes also needs %s. To add that cluster afterwards:\n  %sinit %s", further.Description,
			config.CommandPrefix(r.File), message.QuoteCommand(further.Init...))
	}

	if !d.IsDead() {
		if d.StoresOnlyBesideEtcd(ctx) {
			r.note("Caution: the backups are on the same disk as etcd's data. If that disk fails, you lose both. "+
				"To be safe, add a store on another machine to %s.", r.File)
		}
		return nil
	}

	if err := r.createServiceDirs(); err != nil {
		return err
	}
	if err := r.protectEarlierBackups(ctx); err != nil {
		return err
	}
	r.result.IsDown = true
	return nil
}

// open returns the cluster as the configuration describes it now.
func (r *initRun) open() (*cluster.Cluster, error) {
	cfg, err := r.Load()
	if err != nil {
		return nil, err
	}
	return r.session.Open(cfg, r.Name)
}

func (r *initRun) note(format string, args ...any) { r.session.Operator.Note(format, args...) }

// narrate shows a note that needs no action.
func (r *initRun) narrate(format string, args ...any) {
	if !r.IsBrief {
		r.note(format, args...)
	}
}
