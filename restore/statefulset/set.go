// Package statefulset restores an etcd whose members are the pods of a StatefulSet. DESIGN.md has the reasons.
//
// Its names can change. Programs use package requorum.
package statefulset

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/restore/hostapi"
)

// Options name a StatefulSet.
type Options struct {
	Namespace, Name string
	Login           kubeapi.Login
	Image           string   // of requorum, in this version
	PullSecrets     []string // for Image, besides those of the template
	Flags           []string // of etcd, which replace those of the template
}

// A Set is a StatefulSet. It is safe for concurrent use.
type Set struct {
	Options
	connect func() (*kubeapi.Client, error)
	scaling sync.Mutex
	written atomic.Pointer[string] // the note that this process has written last, until the run ends
	hosts   sync.Map               // *Host by the name of its pod
}

// New returns a StatefulSet. Nothing is read or sent yet.
func New(o Options) *Set { return &Set{Options: o, connect: sync.OnceValues(o.Login.Connect)} }

// String returns NAMESPACE/NAME.
func (s *Set) String() string { return s.Namespace + "/" + s.Name }

func (s *Set) path() string { return kubeapi.Path("apps/v1", "statefulsets", s.Namespace, s.Name) }

func (s *Set) pathOf(resource, name string) string {
	return kubeapi.Path("v1", resource, s.Namespace, name)
}

func (s *Set) podName(ordinal int64) string { return fmt.Sprint(s.Name, "-", ordinal) }

// ordinalOf returns the number of a pod, and whether the name is one of this set.
func (s *Set) ordinalOf(pod string) (int64, bool) {
	n, err := strconv.ParseInt(strings.TrimPrefix(pod, s.Name+"-"), 10, 64)
	return n, err == nil && pod == s.podName(n)
}

// A view is the StatefulSet as it was just read, with the client that has read it.
type view struct {
	*Set
	api    *kubeapi.Client
	object kubeapi.Object
	note   string // the scale from before a run, or ""
}

func (s *Set) read(ctx context.Context) (v view, err error) {
	if v.Set = s; s.Namespace == "" || s.Name == "" {
		return v, fmt.Errorf("%q names no StatefulSet: write NAMESPACE/NAME", s)
	}
	if v.api, err = s.connect(); err == nil {
		v.object, err = v.api.Get(ctx, s.path())
	}
	if err != nil {
		return v, fmt.Errorf("read StatefulSet %s: %w", s, err)
	} else if v.object == nil || v.object.IsTerminating() {
		return v, fmt.Errorf("there is no StatefulSet %s on %s: install it again, or correct its name or the context", s,
			v.api.Server())
	}
	v.note, err = v.findNote(ctx)
	return v, err
}

// pods returns the names of the members' pods, however the set is scaled during a run.
func (v view) pods() (names []string) {
	first, count := v.object.Number("spec", "ordinals", "start"), v.object.Number("spec", "replicas")
	if count = cmp.Or(v.saved().Replicas, count); count == 0 {
		count = int64(len(v.template(v.podName(first)).settings.List("initial-cluster")))
	}
	for i := range count {
		names = append(names, v.podName(first+i))
	}
	return names
}

// Members returns the members as the template of the pods describes them.
func (s *Set) Members(ctx context.Context) (members []hostapi.Member, _ error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	v, err := s.read(ctx)
	if err != nil {
		return nil, err
	}
	for _, pod := range v.pods() {
		m, err := v.template(pod).member()
		if err != nil {
			return nil, fmt.Errorf("StatefulSet %s: %w", s, err)
		}
		m.Host = kube.PodScheme + s.Namespace + "/" + pod
		members = append(members, m)
	}
	if members == nil {
		return nil, fmt.Errorf("StatefulSet %s has no replicas: scale it to the number of its members", s)
	}
	return members, nil
}

// Dial connects to host:port. Outside of the cluster, it reaches the name of a pod through the API server: another
// cluster can have the same names.
func (s *Set) Dial(ctx context.Context, addr string) (net.Conn, error) {
	host, port, _ := net.SplitHostPort(addr)
	labels := strings.Split(host, ".")
	if _, isPod := s.ordinalOf(labels[0]); !isPod {
		return new(net.Dialer).DialContext(ctx, "tcp", addr)
	}
	if s.Login == (kubeapi.Login{}) && os.Getenv("KUBERNETES_SERVICE_HOST") != "" && len(labels) > 1 {
		if !slices.Contains(labels, "svc") { // this pod may be in another namespace
			host = strings.Join([]string{labels[0], labels[1], s.Namespace, "svc"}, ".")
		}
		return new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(host, port))
	}
	api, err := s.connect()
	if err != nil {
		return nil, err
	}
	return api.Forward(ctx, s.pathOf("pods", labels[0]), port)
}
