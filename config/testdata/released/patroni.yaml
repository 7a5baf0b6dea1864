clusters:
  dcs:
    endpoints: [https://127.0.0.1:2379]
    stores: [main]
    tls: {ca: files/ca.pem, cert: files/client.pem, key: files/client-key.pem}
    username: root
    password: root-secret
    sweep_after: 2d
    snapshot: {dial_timeout: 30s}
    target_version: 3.6.5
    agents:
      - patroni:
          scope: main
          namespace: /service
          deadline: 6m
          rest: [https://127.0.0.1:8008, https://127.0.0.1:8009]
          tls: {ca: files/ca.pem, cert: files/client.pem, key: files/client-key.pem}
          username: operator
          password: rest-secret
      - kubernetes: {deadline: 3m, nodes: 90%}
    members:
      - {name: e1, host: "ssh://root@10.0.0.1", peer_url: "https://10.0.0.1:2380", client_url: "https://10.0.0.1:2379", data_dir: /var/lib/etcd, wal_dir: "", service: {systemd: etcd}}
      - {name: e2, host: "ssh://admin@10.0.0.2:2222", peer_url: "https://10.0.0.2:2380", client_url: "https://10.0.0.2:2379", data_dir: /var/lib/etcd, wal_dir: /wal/etcd, service: {static_pod: /etc/kubernetes/manifests/etcd.yaml}}
      - {name: e3, peer_url: "https://127.0.0.1:2380", client_url: "https://127.0.0.1:2379", data_dir: /var/lib/etcd, service: {start: up, stop: down, status: is, inhibit: "no", allow: "yes"}}
stores:
  main: {file: {path: store}}
spool_dir: spool
allow_tmpfs_spool: true
