// Package config reads requorum's configuration: strict YAML in which every problem is
// found in one pass and named with file, line, column and key.
//
// The types below are the schema, together with the Config structs beside the code of stores and agents; package
// setting describes their tags. The YAML library fills them in. The messages, the reference in
// docs/reference/configuration.md (a test compares them) and the writer of recovered files use the same tags.
//
// Only cmd imports this package; it hands plain values on to the others.
//
// Its names can change. Programs use package requorum.
package config

import (
	"cmp"
	"reflect"
	"slices"

	"go.yaml.in/yaml/v3"

	"github.com/requorum/requorum/agents"
	"github.com/requorum/requorum/internal/kube"
	"github.com/requorum/requorum/restore/ssh"
)

// Config is one configuration as read. All paths in it are absolute, all ${VAR} are filled in, all
// defaults applied. It is not changed after it was read.
type Config struct {
	Clusters        map[string]*Cluster `yaml:"clusters" required:"true"`
	Stores          map[string]*Store   `yaml:"stores" required:"true"`
	SpoolDir        Path                `yaml:"spool_dir" default:"/var/lib/requorum/spool"`
	AllowTmpfsSpool bool                `yaml:"allow_tmpfs_spool" default:"false"`
	SSH             ssh.Config          `yaml:"ssh"`
	Election        *Election           `yaml:"election"`
	Serve           Serve               `yaml:"serve"`
	Notify          Notify              `yaml:"notify"`

	// File is the file read, as it was named; [CommandLine] for [FromFlags].
	File string `yaml:"-"`
	// Warnings are findings that stop nothing, such as a secret's file that everyone may read.
	Warnings Problems `yaml:"-"`
	// Misplaced are those of the Warnings that concern every command: paths in a directory with the name ~.
	Misplaced Problems `yaml:"-"`
	// AwaitedFiles are the secret files of receivers and heartbeats that a recovered configuration still lacks. They
	// stop no backup, and serve uses each as soon as it exists.
	AwaitedFiles []NamedFile `yaml:"-"`

	at     map[string]position
	bad    map[string]bool // keys whose values did not decode
	absent Problems        // the files that do not exist; see LoadTolerant
	source *yaml.Node
	sum    string // see FileSum
}

// Connection is how to reach an etcd.
type Connection struct {
	Endpoints     []URL `yaml:"endpoints"`
	EndpointsFrom File  `yaml:"endpoints_from"`
	Access        `yaml:",inline"`
}

// Cluster is one etcd cluster: how to reach it, where its backups go, when, how long they are kept, and where
// a restore rebuilds it.
type Cluster struct {
	// Name is the key under clusters.
	Name string `yaml:"-"`

	Connection    `yaml:",inline"`
	Stores        []string     `yaml:"stores" required:"true"`
	Path          string       `yaml:"path" default:"(the cluster's name)"`
	Recipients    []Recipient  `yaml:"recipients"`
	Unencrypted   bool         `yaml:"unencrypted" default:"false"`
	IdentityFile  File         `yaml:"identity_file"`
	Files         []HostPath   `yaml:"files"`
	FilesFrom     HostPath     `yaml:"files_from"`
	ControlPlane  []Host       `yaml:"control_plane"`
	SigningKey    File         `yaml:"signing_key_file"`
	Signers       []Signer     `yaml:"signers"`
	Schedules     Schedules    `yaml:"schedules" default:"(hourly backups, daily verification)"`
	Snapshot      Snapshot     `yaml:"snapshot"`
	Capture       Duration     `yaml:"capture"`
	Retention     *Retention   `yaml:"retention"`
	SweepAfter    Duration     `yaml:"sweep_after" default:"7d"`
	Objectives    Objectives   `yaml:"objectives"`
	Thresholds    Thresholds   `yaml:"thresholds"`
	Heartbeat     *SecretURL   `yaml:"heartbeat"`
	KeepLeased    []KeyPrefix  `yaml:"keep_leased" default:"[/registry/events/]"`
	LiveDrills    Permission   `yaml:"live_drills" default:"refused"`
	DrillSigning  File         `yaml:"drill_signing_key_file"`
	EtcdBinary    File         `yaml:"etcd_binary" default:"(embedded)"`
	TargetVersion Version      `yaml:"target_version" default:"(as found)"`
	Members       []Member     `yaml:"members"`
	StatefulSet   *StatefulSet `yaml:"statefulset"`
	Agents        []Agent      `yaml:"agents"`

	Distribution kube.Distribution `yaml:"distribution"`

	AfterRestore *agents.HookConfig `yaml:"after_restore"`

	flagStore string // the place of the first store, if flags describe the cluster

	hasDefaultSchedules bool // the key schedules is not written
}

// Schedules are the times at which serve does something by itself.
type Schedules struct {
	Snapshot    Crons    `yaml:"snapshot"`
	Verify      Crons    `yaml:"verify"`
	Expire      Crons    `yaml:"expire"`
	Drill       Crons    `yaml:"drill"`
	Defrag      Crons    `yaml:"defrag"`
	Jitter      Duration `yaml:"jitter" default:"1m"`
	Deadline    Duration `yaml:"deadline" default:"2h"`
	VerifyCount int      `yaml:"verify_count" default:"10"`
}

// Snapshot bounds the taking of one snapshot.
type Snapshot struct {
	DialTimeout  Duration `yaml:"dial_timeout" default:"5s"`
	StallTimeout Duration `yaml:"stall_timeout" default:"30s"`
}

// Retention selects the backups of a line that are kept. A cluster without it keeps all.
type Retention struct {
	Last        int      `yaml:"last" default:"0"`
	Within      Duration `yaml:"within" default:"0s"`
	Hourly      int      `yaml:"hourly" default:"0"`
	Daily       int      `yaml:"daily" default:"0"`
	Weekly      int      `yaml:"weekly" default:"0"`
	Monthly     int      `yaml:"monthly" default:"0"`
	Yearly      int      `yaml:"yearly" default:"0"`
	Minimum     int      `yaml:"minimum" default:"3"`
	OldLines    Duration `yaml:"old_lines" default:"90d"`
	DeleteAfter Duration `yaml:"delete_after" default:"3d"`
	Changes     Duration `yaml:"changes" default:"7d"`
}

// Objectives are what the cluster's owner asks for. A zero one is not asked for.
type Objectives struct {
	RPO      Duration `yaml:"rpo"`
	RTO      Duration `yaml:"rto"`
	DrillAge Duration `yaml:"drill_age"`

	ReadinessAge Duration `yaml:"readiness_age"`
}

// Thresholds are the values from which on check and serve report a problem. A zero threshold is not applied.
type Thresholds struct {
	QuorumMargin        int      `yaml:"quorum_margin" default:"1"`
	DatabaseWarning     Percent  `yaml:"database_warning" default:"75%"`
	DatabaseCritical    Percent  `yaml:"database_critical" default:"90%"`
	Quota               Bytes    `yaml:"quota" default:"(as the server tells)"`
	Fragmentation       Percent  `yaml:"fragmentation" default:"60%"`
	Lag                 int      `yaml:"lag" default:"5000"`
	ClockSkew           Duration `yaml:"clock_skew" default:"2s"`
	CertificateWarning  Duration `yaml:"certificate_warning" default:"21d"`
	CertificateCritical Duration `yaml:"certificate_critical" default:"3d"`
	LeaderChanges       int      `yaml:"leader_changes" default:"5"`
	VerificationAge     Duration `yaml:"verification_age" default:"7d"`
	Observations        int      `yaml:"observations" default:"3"`
}

// Member is one member as a restore rebuilds it.
type Member struct {
	Name      string   `yaml:"name" required:"true"`
	Host      Host     `yaml:"host" default:"local"`
	LocalOn   string   `yaml:"local_on"` // the name of a machine on which Host is local
	PeerURL   URL      `yaml:"peer_url" required:"true"`
	ClientURL URL      `yaml:"client_url" required:"true"`
	DataDir   HostPath `yaml:"data_dir" required:"true"`
	WALDir    HostPath `yaml:"wal_dir" default:"\"\""`
	Service   Service  `yaml:"service" required:"true"`
}

// Service is how a member's etcd is started and stopped: exactly one of Systemd (a unit), StaticPod (its
// manifest), Docker (a container) or the command Start. Start may come with Stop and Status, and with Inhibit and
// Allow. Commands run by /bin/sh -c.
type Service struct {
	Systemd   string   `yaml:"systemd"`
	StaticPod HostPath `yaml:"static_pod"`
	Docker    string   `yaml:"docker"`
	Start     string   `yaml:"start"`
	Stop      string   `yaml:"stop"`
	Status    string   `yaml:"status"`
	Inhibit   string   `yaml:"inhibit"`
	Allow     string   `yaml:"allow"`
}

// Election is the coordination etcd through which several replicas of serve share the clusters.
type Election struct {
	Connection `yaml:",inline"`
	Prefix     string   `yaml:"prefix" default:"/requorum"`
	Lease      Duration `yaml:"lease" default:"15s"`
}

// Serve is how serve works, and who may reach it.
type Serve struct {
	Listen     string     `yaml:"listen" default:"127.0.0.1:9379"`
	TLS        *ServerTLS `yaml:"tls"`
	Token      Secret     `yaml:"token"`
	TokenFile  File       `yaml:"token_file"`
	RunsAtOnce int        `yaml:"runs_at_once" default:"4"`
	Grace      Duration   `yaml:"grace" default:"1m"`
	Watch      Duration   `yaml:"watch" default:"15s"`
}

// ServerTLS is the server's side of TLS.
type ServerTLS struct {
	Cert     File `yaml:"cert" required:"true"`
	Key      File `yaml:"key" required:"true"`
	ClientCA File `yaml:"client_ca"`
}

// Default returns an empty configuration with all defaults that do not depend on other keys.
func Default() *Config {
	c := &Config{}
	_ = defaults(reflect.TypeFor[Config]()).Decode(c) // a test decodes every default
	return c
}

// Cluster returns a cluster by name. The error names the clusters that there are. An empty name means the only
// cluster, when there is one only.
func (c *Config) Cluster(name string) (*Cluster, error) {
	if cl := c.Clusters[name]; cl != nil {
		return cl, nil
	}
	names := sortedKeys(c.Clusters)
	if name == "" && len(names) == 1 {
		return c.Clusters[names[0]], nil
	}
	p := c.At("clusters")
	p.What = "there is no cluster " + quote(name)
	if name == "" {
		p.What = "no cluster was named"
	}
	p.Advice = "name one of " + join(names)
	if len(names) == 1 {
		p.Advice = "the only one is called " + names[0]
	}
	return nil, Problems{p}
}

// Sorted returns all clusters in the order of their names.
func (c *Config) Sorted() []*Cluster {
	all := make([]*Cluster, 0, len(c.Clusters))
	for _, cl := range c.Clusters {
		all = append(all, cl)
	}
	slices.SortFunc(all, func(a, b *Cluster) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
