// Package files collects the files that are stored with a backup, such as the certificates of Kubernetes, and puts them
// back on the hosts.
//
// Its names can change. Programs use package requorum.
package files

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/dbfile"
	"github.com/requorum/requorum/internal/history"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/message"
	"github.com/requorum/requorum/restore/hostapi"
	"github.com/requorum/requorum/storage/catalog"
)

// A Request is what restore-files is asked to do.
type Request struct {
	Members []hostapi.Placed // the machines; one without a member has only a name and a host
	// AreControlPlane means that the configuration names the machines as those of the API servers.
	AreControlPlane bool

	Paths  []string // of the configuration; the backup decides about no path
	Backup string
	Stored kube.FileSet
	// Kubeadm returns kubeadm's configuration, or nil. It is called for each machine that needs it.
	Kubeadm func() (*kube.KubeadmConfig, error)
	OtherCA bool
	EtcdCA  string // the path of the CA of etcd, or ""
	Command string // repeats the request
	Restore string // restores etcd to the state of the files
}

// A Plan is the files to write. Its JSON form is the output of restore-files.
type Plan struct {
	Backup      string   `json:"backup"`
	Files       []Change `json:"files"`
	Unlisted    []string `json:"unlisted,omitempty"`     // only in the backup
	Missing     []string `json:"missing,omitempty"`      // only in the configuration
	NewMachines []string `json:"new_machines,omitempty"` // members that wait for kubeadm init
	LostKeys    []string `json:"lost_keys,omitempty"`    // encryption keys that only the copies will have
	Written     int      `json:"written"`

	// Uninstalled are the machines of a control plane on an external etcd, if none of them has an API server yet.
	Uninstalled []string `json:"uninstalled,omitempty"`
	// Kept are the files of etcd's CA that stay on a machine, because etcd's certificates there need them.
	Kept []string `json:"kept,omitempty"`
	// StartOver has the steps to a control plane that works, if the files replace the CA of its certificates.
	StartOver string `json:"-"`
	// Endpoint is where workers reach the control plane, if there are NewMachines.
	Endpoint kube.Endpoint `json:"-"`

	run string
}

// A Change is a file that a host lacks, or has with other contents.
type Change struct {
	Member string `json:"member"`
	Path   string `json:"path"`
	Copy   string `json:"copy,omitempty"` // where the replaced file is kept

	host hostapi.Placed
	data []byte
}

// Plan compares the stored files with those of all hosts. It changes nothing.
func (r Request) Plan(ctx context.Context) (*Plan, error) {
	p := &Plan{Backup: r.Backup, Files: []Change{}, run: catalog.NewID(catalog.KindRun)}
	listed := kube.FileSet{}
	for _, path := range slices.Sorted(maps.Keys(r.Stored)) {
		if slices.Contains(r.Paths, path) {
			listed[path] = r.Stored[path]
		} else {
			p.Unlisted = append(p.Unlisted, path)
		}
	}
	if len(listed) == 0 {
		return nil, fmt.Errorf("%w: backup %s has none of the configured files; --at chooses another one",
			catalog.ErrNothingToRestore, r.Backup)
	}
	p.Missing = slices.DeleteFunc(slices.Clone(r.Paths), func(path string) bool { _, ok := listed[path]; return ok })
	machines, err := r.inspectMachines(ctx)
	if err != nil {
		return nil, err
	}
	if p.StartOver, err = r.mindOtherCA(ctx, machines, listed); err != nil {
		return nil, err
	}
	for _, m := range machines {
		if err := p.addMachine(ctx, r, m, r.chooseFor(m, machines, listed)); err != nil {
			return nil, err
		}
	}
	if r.AreControlPlane && !slices.ContainsFunc(machines, func(m machine) bool { return m.controlPlane != nil }) {
		for _, m := range machines {
			p.Uninstalled = append(p.Uninstalled, m.Name)
		}
	}
	return p, nil
}

// A machine is one that gets files.
type machine struct {
	hostapi.Placed
	controlPlane *kube.ControlPlaneHost // nil without an API server
}

func (r Request) inspectMachines(ctx context.Context) (machines []machine, _ error) {
	for _, m := range r.Members {
		s, err := m.On.Inspect(ctx, hostapi.InspectRequest{Member: m.Member, ControlPlane: true})
		if err != nil {
			return nil, fmt.Errorf("%w; %s leaves it out", err, message.QuoteCommand("--without", m.Name))
		}
		machines = append(machines, machine{m, s.ControlPlane})
	}
	return machines, nil
}

// mindOtherCA finds control planes whose CA the files would replace. It returns the steps by which these start over,
// and a refusal unless the request allows the replacement.
func (r Request) mindOtherCA(ctx context.Context, machines []machine,
	listed kube.FileSet) (steps string, _ error) {
	var names []string
	for _, m := range machines {
		chosen := r.chooseFor(m, machines, listed)
		h, err := r.readCA(ctx, m, chosen)
		if err != nil {
			return "", err
		}
		if kube.HaveOtherKeys(h.CA, chosen) {
			names, steps = append(names, m.Name), h.StartOver(r.Command, r.Restore)
		}
	}
	if len(names) == 0 || r.OtherCA {
		return steps, nil
	}
	return steps, agents.Refusal{
		What: "Kubernetes on " + strings.Join(names, ", ") + " was set up with another CA than backup " + r.Backup,
		Risk: "its certificates and kubeconfigs stop working. Instead, " + steps,
	}.Offering(message.After("take step 1 above").Losing("the data of the new control plane"),
		message.Repeat(message.Switch("--other-ca")).OnlyIf("you will issue all certificates and kubeconfigs again").
			Losing("the use of the present certificates"))
}

// chooseFor returns the files for a machine. A host that only runs etcd gets none that the API servers on the other
// hosts name.
func (r Request) chooseFor(m machine, all []machine, listed kube.FileSet) kube.FileSet {
	chosen := maps.Clone(listed)
	if r.AreControlPlane || m.controlPlane != nil || m.ServiceProperties().HasControlPlane {
		return chosen
	}
	for _, other := range all {
		if other.controlPlane != nil {
			maps.DeleteFunc(chosen, func(path string, _ []byte) bool {
				return slices.Contains(other.controlPlane.Shared, path)
			})
		}
	}
	return chosen
}

// addMachine adds the changes of one machine.
func (p *Plan) addMachine(ctx context.Context, r Request, m machine, chosen kube.FileSet) error {
	kept, err := findKeptCA(ctx, m.Placed, r.EtcdCA, chosen)
	if err != nil {
		return err
	}
	for _, path := range slices.Sorted(maps.Keys(chosen)) {
		switch {
		case !slices.Contains(kept, path):
			err = p.add(ctx, m.Placed, path, chosen[path])
		case !slices.Contains(p.Kept, path):
			p.Kept = append(p.Kept, path)
		}
		if err != nil {
			return err
		}
	}
	if m.controlPlane == nil && m.ServiceProperties().HasControlPlane {
		return p.addKubeadm(ctx, m.Placed, r)
	}
	return nil
}

// addKubeadm adds kubeadm's configuration for a machine without a control plane.
func (p *Plan) addKubeadm(ctx context.Context, m hostapi.Placed, r Request) error {
	c, err := r.Kubeadm()
	if c == nil {
		return err
	}
	text, err := c.ForNode(m.Name, m.PeerURL, m.DataDir)
	if err != nil {
		return err
	}
	p.NewMachines, p.Endpoint = append(p.NewMachines, m.Name), c.Endpoint
	return p.add(ctx, m, kube.KubeadmConfigPath, text)
}

func (p *Plan) add(ctx context.Context, m hostapi.Placed, path string, data []byte) error {
	f, err := inspect(ctx, m, path)
	c := Change{Member: m.Name, Path: path, host: m, data: data}
	switch {
	case err != nil:
		return err
	case !f.Missing && bytes.Equal(f.Data, data),
		slices.ContainsFunc(p.Files, func(o Change) bool { return o.host.Host == m.Host && o.Path == path }):
		return nil
	case f.Unwritable != "":
		return errors.New(m.Name + ": " + f.Unwritable)
	case !f.Missing:
		c.Copy = kube.CopyPath(path, p.run)
	}
	stored := kube.FileSet{path: data}.Keys()
	for name, secrets := range (kube.FileSet{path: f.Data}).Keys() {
		if !slices.EqualFunc(secrets, stored[name], bytes.Equal) && !slices.Contains(p.LostKeys, name.String()) {
			p.LostKeys = append(p.LostKeys, name.String())
		}
	}
	slices.Sort(p.LostKeys)
	p.Files = append(p.Files, c)
	return nil
}

// Text describes the plan for a person.
func (p *Plan) Text() string {
	var b strings.Builder
	message.SafeLinef(&b, "files of backup %s", p.Backup)
	for _, c := range p.Files {
		if c.Copy == "" {
			message.SafeLinef(&b, "  %s: create  %s", c.Member, c.Path)
		} else {
			message.SafeLinef(&b, "  %s: replace %s, and keep it as %s", c.Member, c.Path, c.Copy)
		}
	}
	for _, name := range p.LostKeys {
		message.SafeLinef(&b, "warning: only the copy keeps %s, which the running cluster and a rollback may need", name)
	}
	for _, path := range p.Kept {
		message.SafeLinef(&b, "warning: %s is not written where etcd has a new CA, because its certificates need that", path)
	}
	for _, path := range p.Unlisted {
		message.SafeLinef(&b, "warning: %s is not written, because the configuration does not list it", path)
	}
	for _, path := range p.Missing {
		message.SafeLinef(&b, "warning: %s is not in this backup; --at chooses another one", path)
	}
	if p.Endpoint.New != "" {
		b.WriteString(DescribeMove(p.Endpoint) + "\n")
	}
	return b.String()
}

// DescribeMove returns what workers and kubeconfigs need if the endpoint of their control plane moves.
func DescribeMove(e kube.Endpoint) string {
	return fmt.Sprintf("warning: the control plane has no stable controlPlaneEndpoint, and moves from %s to %s.\n"+
		"  Each worker needs \"server: https://%[2]s\" in %s, and a restart of its kubelet.\n"+
		"  Each kubeconfig needs the same line, and so does a network plugin that names the API server.",
		message.SafeLine(e.Stored), message.SafeLine(e.New), kube.KubeletKubeconfig)
}

// Apply writes the files, and counts them in Written.
func (p *Plan) Apply(ctx context.Context) error {
	for _, c := range p.Files {
		req := hostapi.ApplyRequest{Member: c.host.Member, Run: p.run, File: &kube.File{Path: c.Path, Data: c.data}}
		if err := c.host.On.Apply(ctx, req); err != nil {
			return fmt.Errorf("write %s on %s: %w; the same command writes what is missing", c.Path, c.Member, err)
		}
		p.Written++
	}
	return nil
}

// ReadKubeadm returns kubeadm's configuration at a point, or nil. It can be used until the finder is closed.
func ReadKubeadm(ctx context.Context, f *history.Finder, p history.Point,
	stored kube.FileSet) (*kube.KubeadmConfig, error) {
	file, err := f.Temp()
	if err != nil {
		return nil, err
	}
	db, err := history.Open(ctx, p, file, history.OpenOptions{Progress: f.Progress,
		Select: dbfile.Select{Suffixes: []string{kube.ClusterMarker}}})
	if err != nil {
		return nil, err
	}
	prefix := kube.FindPrefix(db.State.Index)
	if prefix == "" {
		return nil, nil
	}
	s, err := kube.ReadState(ctx, dbfile.State{File: file, Revision: db.State.Revision}, prefix)
	if err != nil {
		return nil, err
	}
	return s.Config(stored.Keys())
}
