package hosts

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/requorum/requorum/internal/etcdtest"
	"github.com/requorum/requorum/internal/etcdtest/command"
)

// A patroniInstaller puts etcd and Patroni 4 on each of three machines.
type patroniInstaller struct {
	name      string
	isInCI    bool
	speed     *speedTrial
	firstNode int // the number of machines before the three, which have only requorum

	etcdVersion, etcdProgram string
	etcdData, postgresData   string
	member                   string // the name of a member without its number
	namespace, scope         string
	checkOptions             string // of HAProxy

	// files has the texts of files by their paths, with the placeholders of [patroniLayout.layOut].
	files map[string]string
	// certificates has directories that get ca.crt, server.crt and server.key.
	certificates []string
	// setOwners and addUsers are scripts. addUsers runs once in a login shell, when the first etcd serves.
	setOwners, addUsers string
	etcdctl             string // with the flags that root needs in a login shell
}

// patroniUnit is what the installers have in common. Further settings of the service follow.
const patroniUnit = `[Install]
WantedBy=multi-user.target
[Service]
User=postgres
ExecStart=/opt/patroni/patroni /etc/patroni/patroni.yml
KillMode=process
`

// patronictl is that of Patroni 4.
const patronictl = `#!/bin/sh
export PYTHONPATH=/opt/patroni/packages PATRONICTL_CONFIG_FILE=/etc/patroni/patroni.yml
exec python3 -c 'from patroni.ctl import ctl; ctl()' "$@"
`

// postgresSettings ends each patroni.yml. The databases are small, and do not wait for the disk.
const postgresSettings = `  initdb: [{encoding: UTF8}, {locale: C}, {wal-segsize: "4"}, data-checksums, no-sync]
postgresql:
  listen: 0.0.0.0:5432
  connect_address: <address>:5432
  data_dir: <postgres-data>
  bin_dir: /usr/lib/postgresql/15/bin
  use_unix_socket: true
  use_pg_rewind: true
  parameters: {shared_buffers: 16MB, fsync: "off", unix_socket_directories: /run/postgresql}
  basebackup: [{checkpoint: fast}, no-sync]
  pg_hba: [local all all peer, host all all all scram-sha-256, host replication all all scram-sha-256]
  authentication:
    superuser: {username: postgres, password: ` + postgresPassword + `}
    replication: {username: replicator, password: replicator-secret}
watchdog: {mode: "off"}
`

func (i patroniInstaller) installation() installation {
	return installation{
		name: i.name, client: "Patroni behind HAProxy", isInCI: i.isInCI, hosts: 3, system: patroniRoot,
		equipment: i.equipment, install: i.install,
		setUp: instructions{"setup/patroni-backups.md",
			[]string{installPackage, exportLogin, "requorum init --store " + minioStore + " --encrypt"}},
		repair: plainRepair, speed: i.speed,
	}
}

func (i patroniInstaller) equipment(t testing.TB) equipment {
	return equipment{binds: map[string]string{
		i.etcdProgram:         etcdtest.Binary(t, "etcd", i.etcdVersion),
		i.etcdProgram + "ctl": etcdtest.Binary(t, "etcdctl", etcdtest.Latest),
		"/opt/patroni":        patroni4(t),
	}}
}

func (i patroniInstaller) install(l *life) layout {
	p := &patroniLayout{life: l, patroniInstaller: i, nodes: l.all[i.firstNode:]}
	p.layOut()
	p.shell("systemctl start --no-block etcd", p.nodes...)
	p.shell("systemctl start etcd", p.nodes...)
	p.nodes[0].exec(p.t, "bash", "-elc", i.addUsers)
	p.primary = p.nodes[1]
	p.db = p.startDatabase(p.t, p.nodes, p.primary, i.checkOptions)
	return p
}

type patroniLayout struct {
	*life
	patroniInstaller
	nodes       []*debian
	needsBackup bool    // the next proof is the last one on the first machines
	savedRows   []int64 // that PostgreSQL's backup has at least
}

// layOut installs all machines with a new authority, and starts nothing.
func (p *patroniLayout) layOut() {
	var peers, clients, addresses []string
	for n, h := range p.nodes {
		peers = append(peers, fmt.Sprintf("%s%d=https://%s:2380", p.member, n+1, h.addr))
		clients, addresses = append(clients, h.addr+":2379"), append(addresses, h.addr)
	}
	ca := newAuthority(p.t)
	for n, h := range p.nodes {
		fill := strings.NewReplacer("<number>", fmt.Sprint(n+1), "<address>", h.addr, "<postgres-data>", p.postgresData,
			"<addresses>", strings.Join(addresses, ","), "<peers>", strings.Join(peers, ","),
			"<clients>", strings.Join(clients, ","), "<client-urls>", "https://"+strings.Join(clients, ",https://"))
		h.file(p.t, "/usr/local/bin/patronictl", patronictl, 0o755)
		for path, text := range p.files {
			h.file(p.t, path, fill.Replace(text), 0o644)
		}
		for _, dir := range p.certificates {
			ca.issueInto(p.t, h, dir, ca.pem)
			p.shell("chmod 644 "+dir+"/*.crt", h)
		}
	}
	p.shell(p.setOwners+"install -d -o postgres /run/postgresql; systemctl enable etcd patroni", p.nodes...)
}

func (p *patroniLayout) prove() {
	p.db.awaitRows(p.t, 5)
	if p.db.primary(p.t) != p.primary {
		p.t.Fatalf("%s must lead", p.primary.name)
	}
	p.db.awaitCopies(p.t, without(p.db.ledger(p.t), p.goneRows))
	if p.needsBackup {
		p.needsBackup = false
		p.backUpPostgres()
	}
}

// backUpPostgres saves the database on the client's host. It returns when etcd knows of rows that the backup lacks.
func (p *patroniLayout) backUpPostgres() {
	p.savedRows = without(p.db.ledger(p.t), p.goneRows)
	p.db.app.exec(p.t, "rm", "-rf", "/srv/base")
	p.db.app.exec(p.t, "env", "-i", "/usr/lib/postgresql/15/bin/pg_basebackup", "-h", "127.0.0.1", "-U", "postgres",
		"--checkpoint=fast", "--no-sync", "-D", "/srv/base")
	position, err := p.db.query(p.t, "127.0.0.1", "SELECT pg_current_wal_lsn() - '0/0'")
	p.must(err)
	p.db.awaitRows(p.t, 1)
	until(p.t, "Patroni to register later rows", func() bool {
		var status struct{ Optime int64 }
		p.must(json.Unmarshal([]byte(p.askEtcd("get --print-value-only "+p.namespace+"/"+p.scope+"/status")), &status))
		return status.Optime > parseIDs(p.t, position)[0]
	})
}

// askEtcd runs etcdctl with these arguments on the first node.
func (p *patroniLayout) askEtcd(args string) string {
	return p.nodes[0].exec(p.t, "bash", "-elc", p.etcdctl+" "+args)
}

func (p *patroniLayout) loseData() {
	p.wipeEtcd()
	p.needsBackup = true
}

func (p *patroniLayout) wipeEtcd() { p.shell(stopEtcd+"; rm -r "+p.etcdData+"/*", p.nodes...) }

// comeBack restores PostgreSQL on a machine that did not lead. The restore must name the loss of its last rows.
func (p *patroniLayout) comeBack() {
	p.restorePostgres()
	rebuilt := p.rebuild().Exits(p.t, command.ExitAgents, isRebuilt...).Exits(p.t, command.ExitAgents, "clients are back")
	if !shows(rebuilt, "DATA LOSS SUSPECTED") || shows(rebuilt, "ignore_slots") {
		p.t.Fatal("the last lines must name the lost rows, and a base backup has no slots to keep")
	}
	p.acknowledge(rebuilt)
}

// restorePostgres lays out new machines, puts PostgreSQL's backup on the first node, and starts Patroni.
func (p *patroniLayout) restorePostgres() {
	p.goneRows, p.primary = without(p.db.ledger(p.t), p.savedRows), p.nodes[0]
	p.layOut()
	must(p.t, "cp", "-aT", p.db.app.disk("root", "/srv/base"), p.primary.disk("root", "/srv/base"))
	p.shell("cp -aT /srv/base "+p.postgresData+"; chown -R postgres: "+p.postgresData+"/", p.primary)
	p.shell("systemctl start patroni", p.nodes...)
}

// acknowledge runs the last line of a rebuild, which must accept the loss of rows. No line may advise work on the old
// machines.
func (p *patroniLayout) acknowledge(rebuilt command.Result) {
	if shows(rebuilt, "stop Patroni") || shows(rebuilt, "copy it") {
		p.t.Error("the old machines are gone, and the new ones have nothing to copy")
	}

	lines := strings.Split(strings.TrimSpace(rebuilt.Stderr), "\n")
	last := strings.TrimSpace(lines[len(lines)-1])
	if !strings.HasPrefix(last, "requorum runs acknowledge ") {
		p.t.Fatalf("the last line must acknowledge the loss: %s", last)
	}
	p.requorum(strings.Fields(last)[1:]...).Exits(p.t, command.ExitOK, "acknowledged restore")
}
