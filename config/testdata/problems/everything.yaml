clusters:
  dcs:
    endpoint: [https://10.0.0.1:2379]
    endpoints: [10.0.0.1:2379, "https://u:pw@h:1", ftp://x, "http://a:1/?x=1", "${NOPE}", "https://"]
    tls: {ca: nope.pem, cert: cert.pem}
    username: 123
    rpo: 1h
    stores: [mian, main, main]
    recipients: [age1xyz, AGE-SECRET-KEY-1ABC]
    schedules: {snapshot: "61 * * * *", verify: ["CRON_TZ=Nowhere/Land 0 * * * *", "CRON_TZ=UTC"], drill: "0 0 30 2 *"}
    retention: {last: "three", hourly: -1, minimum: 0, minimum: 4, daily: 99999999999}
    objectives: {rpo: 90, rto: 5q}
    sweep_after: 0s
    keep_leased: [""]
    target_version: "3.5"
    members:
      - {name: a/b, peer_url: http://a:1, client_url: http://a:1, data_dir: rel, service: {systemd: etcd, start: x}}
      - name: etcd2
        peer_url: http://a:1
        host: ssh://
    agents:
      - patroni:
      - leased: {prefix: /a, count: 2, expect: [/a/b, /c]}
        kubernetes: {}
      - {}
stores:
  main: {s3: {bucket: a/b, sse: foo, path_style: "yes", access_key: x, kms_key: k}}
  second: {}
  bad name: {file: {path: x}}
spool_dir:
<<: {}
