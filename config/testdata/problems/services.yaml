clusters:
  dcs:
    endpoints: [http://h:2379]
    stores: [main]
    members:
      - {name: a, peer_url: http://a:1, client_url: http://a:2, data_dir: /d, service: {systemd: etc/etcd}}
      - {name: b, peer_url: http://b:1, client_url: http://b:2, data_dir: /d, host: "ssh://b", service: {systemd: etcd.socket}}
      - {name: c, peer_url: http://c:1, client_url: http://c:2, data_dir: /d, host: "ssh://c", service: {static_pod: /etc/kubernetes/manifests/.etcd.yaml}}
      - {name: d, peer_url: http://d:1, client_url: http://d:2, data_dir: /d, host: "ssh://d", service: {static_pod: etcd.yaml}}
      - {name: e, peer_url: http://e:1, client_url: http://e:2, data_dir: /d, host: "ssh://e", service: {systemd: etcd@main.service, inhibit: x, allow: y}}
      - {name: f, peer_url: http://f:1, client_url: http://f:2, data_dir: /d, host: "ssh://f", service: {docker: --all}}
stores:
  main: {file: {path: /tmp/store}}
