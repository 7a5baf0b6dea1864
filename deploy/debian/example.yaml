# yaml-language-server: $schema=/usr/share/doc/requorum/requorum.schema.json
# An example. `requorum init` writes this file for your cluster. All keys: /usr/share/doc/requorum/reference/configuration.md
# Check it with: requorum config check. After a change: systemctl reload requorum.
clusters:
  dcs:
    stores: [main]
    schedules: {snapshot: "@hourly", verify: "@daily", drill: "@weekly"} # in UTC, for the service
    capture: 5s # how often the service captures changes
    retention: {within: 1d, hourly: 48, daily: 14, weekly: 8}
    members: # what a restore rebuilds
      - name: etcd1 # on this machine
        peer_url: http://10.0.0.1:2380
        client_url: http://10.0.0.1:2379
        data_dir: /var/lib/etcd
        service: {systemd: etcd}
      - name: etcd2
        host: ssh://root@10.0.0.2
        peer_url: http://10.0.0.2:2380
        client_url: http://10.0.0.2:2379
        data_dir: /var/lib/etcd
        service: {systemd: etcd}
      - name: etcd3
        host: ssh://root@10.0.0.3
        peer_url: http://10.0.0.3:2380
        client_url: http://10.0.0.3:2379
        data_dir: /var/lib/etcd
        service: {systemd: etcd}
stores:
  main:
    file: {path: /var/lib/requorum/backups} # better: a disk or a bucket that outlives this machine
