clusters:
  a:
    endpoints: [https://a:2379, http://b:2379, https://a:2379]
    password: inline-secret
    password_file: secret
    stores: [one, two, three]
    path: ../x
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
    schedules:
      snapshot: "0 */2 * * *"
      verify: "@daily"
      drill: "0 9 1 */3 *"
    retention: {minimum: 0}
    objectives: {rpo: 2h, drill_age: 92d}
    sweep_after: 1h
    keep_leased: [/service/main/leader, /locks, /registry/]
    members:
      - {name: m1, peer_url: http://a:2380, client_url: http://a:2379, data_dir: /var/lib/etcd, service: {start: a, inhibit: b}}
      - {name: m1, peer_url: http://b:2380, client_url: http://a:2379, data_dir: /var/lib/etcd/two, wal_dir: /var/lib/etcd, service: {}}
    agents:
      - patroni: {scope: main, namespace: service}
      - patroni: {scope: main}
      - leased: {prefix: /locks/}
      - kubernetes: {nodes: 0%}
  b:
    endpoints: [http://c:2379]
    tls: {ca: cert.pem}
    username: root
    stores: [one]
    path: a
  c:
    endpoints: [http://d:2379]
    stores: [one]
    path: a/b
  empty:
    endpoints: []
    stores: []
  none:
    stores: [one]
stores:
  one: {file: {path: here}}
  two: {file: {path: ./here}}
  three: {s3: {bucket: b, secret_key: "12345secret", profile: p, prefix: /x, storage_class: GLACIER, endpoint: "http://s3", ca: cert.pem}}
election: {endpoints: []}
