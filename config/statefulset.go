package config

import (
	"context"
	"strings"
	"sync"

	"github.com/requorum/requorum/internal/kubeapi"
	"github.com/requorum/requorum/restore/statefulset"
)

// StatefulSet is the StatefulSet whose pods are the members.
type StatefulSet struct {
	Name        string   `yaml:"name" required:"true"`
	Image       string   `yaml:"image" default:"requorum:latest"`
	PullSecrets []string `yaml:"image_pull_secrets"`
	Kubeconfig  Path     `yaml:"kubeconfig" default:"(as kubectl)"`
	Context     string   `yaml:"context" default:"(as kubectl)"`
	Flags       []string `yaml:"flags"`

	once sync.Once
	set  *statefulset.Set
}

// Open returns the same set for each call.
func (s *StatefulSet) Open() *statefulset.Set {
	s.once.Do(func() {
		namespace, name, _ := strings.Cut(s.Name, "/")
		s.set = statefulset.New(statefulset.Options{Namespace: namespace, Name: name, Image: s.Image, Flags: s.Flags,
			PullSecrets: s.PullSecrets, Login: kubeapi.Login{Kubeconfig: string(s.Kubeconfig), Context: s.Context}})
	})
	return s.set
}

// WithPods returns the cluster with the present pods of its StatefulSet as members and endpoints, if it has one.
func (c *Cluster) WithPods(ctx context.Context) (*Cluster, error) {
	if c.StatefulSet == nil {
		return c, nil
	}
	members, err := c.StatefulSet.Open().Members(ctx)
	if err != nil {
		return c, err
	}
	with := *c
	with.Members, with.Endpoints = nil, nil
	for _, m := range members {
		with.Members = append(with.Members, Member{Name: m.Name, Host: Host(m.Host), PeerURL: URL(m.PeerURL),
			ClientURL: URL(m.ClientURL), DataDir: HostPath(m.DataDir), WALDir: HostPath(m.WALDir)})
		with.Endpoints = append(with.Endpoints, URL(m.ClientURL))
	}
	return &with, nil
}

func (ch *checker) statefulSet(key string, cl *Cluster) {
	if cl.StatefulSet == nil {
		return
	}
	if set := cl.StatefulSet; set.Name != "" && (set.Open().Namespace == "" || set.Open().Name == "") {
		ch.Add(key+".statefulset.name", quote(set.Name)+" has no namespace or no name", "write NAMESPACE/NAME")
	}
	for other, count := range map[string]int{"members": len(cl.Members), "files": len(cl.Files),
		"files_from": len(cl.FilesFrom), "control_plane": len(cl.ControlPlane)} {
		if count > 0 {
			ch.Add(key+"."+other, "a StatefulSet has no other hosts than its pods", "remove this key, or statefulset")
		}
	}
}
