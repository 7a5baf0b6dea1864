clusters:
  dcs:
    stores: [main]
    members:
      - {name: etcd1, peer_url: "http://127.0.0.1:1", client_url: "http://127.0.0.1:2", data_dir: /none/1, service: {systemd: etcd-none-1}}
      - {name: etcd2, peer_url: "http://127.0.0.1:3", client_url: "http://127.0.0.1:4", data_dir: /none/2, service: {systemd: etcd-none-2}}
stores:
  main: {file: {path: store}}
spool_dir: spool
allow_tmpfs_spool: true
