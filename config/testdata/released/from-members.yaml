clusters:
  a:
    stores: [s]
    members:
      - {name: m, peer_url: http://h:1, client_url: http://h:2, data_dir: /d, service: {systemd: etcd}}
stores: {s: {file: {path: p}}}
