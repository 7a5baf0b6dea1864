clusters:
  dcs:
    endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
    tls: {ca: files/ca.pem, cert: files/backup.pem, key: files/backup-key.pem, server_name: etcd.example.com}
    username: backup
    password_file: files/etcd-backup
    stores: [main, offsite]              # the first that accepts gets the backup, the others copies
    path: dcs
    recipients: [age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p]
    identity_file: files/age.key
    schedules:
      snapshot: "0 * * * *"
      verify: "30 3 * * *"
      expire: "0 5 * * *"                # besides after each backup
      drill: ["0 9 1 */3 *"]             # 09:00 UTC on the first day of each quarter
      jitter: 1m
      deadline: 2h
      verify_count: 10
    snapshot: {dial_timeout: 5s, stall_timeout: 30s}
    retention: {last: 24, within: 48h, hourly: 48, daily: 7, weekly: 5, monthly: 12, yearly: 3, minimum: 3, old_lines: 90d}
    sweep_after: 7d
    objectives: {rpo: 90m, rto: 5m, drill_age: 100d}
    thresholds:                          # from where on check and serve call it a problem
      quorum_margin: 1
      database_warning: 75%
      database_critical: 90%
      quota: 8GiB
      fragmentation: 60%
      lag: 5000
      clock_skew: 2s
      certificate_warning: 21d
      certificate_critical: 3d
      leader_changes: 5
      verification_age: 7d
      observations: 3
    heartbeat: {url_file: files/heartbeat}
    keep_leased: [/registry/events/]
    live_drills: refused
    drill_signing_key_file: files/drills.key
    etcd_binary: files/etcd
    target_version: 3.5.35
    members:
      - name: etcd1
        host: ssh://root@10.0.0.1
        peer_url: https://10.0.0.1:2380
        client_url: https://10.0.0.1:2379
        data_dir: /var/lib/etcd
        wal_dir: /var/lib/etcd-wal
        service: {systemd: etcd}
      - name: etcd2
        host: ssh://root@10.0.0.2
        peer_url: https://10.0.0.2:2380
        client_url: https://10.0.0.2:2379
        data_dir: /var/lib/etcd
        service: {static_pod: /etc/kubernetes/manifests/etcd.yaml}
      - name: etcd3
        host: local
        peer_url: https://10.0.0.3:2380
        client_url: https://10.0.0.3:2379
        data_dir: /var/lib/etcd
        service:
          start: /opt/etcd/run start
          stop: /opt/etcd/run stop
          status: /opt/etcd/run status   # exits with 0 while etcd runs
          inhibit: touch /opt/etcd/held
          allow: rm -f /opt/etcd/held
    agents:
      - patroni:
          scope: main
          namespace: /service
          rest: [https://10.0.1.1:8008, https://10.0.1.2:8008]
          tls: {ca: files/patroni-ca.pem, cert: files/patroni.pem, key: files/patroni-key.pem, server_name: patroni.example.com}
          username: requorum
          password_file: files/patroni
          deadline: 5m
      - patroni: {scope: lab, username: requorum, password: "${LAB_PATRONI_PASSWORD}"}
      - leased: {prefix: /myapp/locks/, count: 3, deadline: 2m}
      - leased: {prefix: /myapp/leader, expect: [/myapp/leader]}
      - kubernetes: {prefix: /registry/, nodes: 90%, deadline: 5m}
  lab:
    endpoints: [http://127.0.0.1:2379]
    username: root
    password: ${LAB_ETCD_PASSWORD}
    heartbeat: {url: "${HEARTBEAT_URL}"}
    stores: [offsite]
stores:
  main:
    s3:
      bucket: backups
      prefix: etcd
      region: eu-central-1
      endpoint: https://s3.example.com
      path_style: true
      ca: files/s3-ca.pem
      access_key: AKIAEXAMPLE
      secret_key_file: files/s3
      storage_class: STANDARD_IA
      sse: aws:kms
      kms_key: alias/etcd-backups
  aws:
    s3: {bucket: backups-elsewhere, profile: backup}
  temporary:
    s3: {bucket: scratch, access_key: AKIAEXAMPLE, secret_key: "${S3_SECRET_KEY}", session_token: "${S3_SESSION_TOKEN}"}
  offsite:
    file: {path: /mnt/offsite, mounted: true}
spool_dir: /var/lib/requorum/spool
allow_tmpfs_spool: false
ssh:                                     # what is not written is as ssh has it
  config: files/ssh_config
  identity_files: [files/id_ed25519]
  known_hosts: [files/known_hosts]
  sudo: true
  binaries: [files/requorum-linux-arm64]
election:
  endpoints: [https://10.0.2.1:2379]
  tls: {ca: files/ca.pem, cert: files/backup.pem, key: files/backup-key.pem, server_name: coordination.example.com}
  username: requorum
  password_file: files/election
  prefix: /requorum
  lease: 15s
serve:
  listen: 10.0.3.1:9379
  tls: {cert: files/serve.pem, key: files/serve-key.pem, client_ca: files/ca.pem}
  token_file: files/token
  runs_at_once: 4
  grace: 1m
  watch: 15s
notify:
  wait: 30s
  repeat: 12h
  to:
    - slack: {url_file: files/slack}
    - slack: {url: "${SLACK_URL}"}
      severity: critical
      clusters: [lab]
    - webhook:
        url_file: files/webhook
        token_file: files/webhook-token
        template: '{"title": {{json .Summary}}, "details": {{json .Text}}}'
        content_type: application/json
    - webhook: {url: "${WEBHOOK_URL}", token: "${WEBHOOK_TOKEN}"}
    - email:
        server: smtp.example.com:587
        security: starttls
        ca: files/mail-ca.pem
        from: requorum@example.com
        to: [ops@example.com]
        username: requorum
        password_file: files/mail
    - email: {server: "mail.example.com:465", security: tls, from: requorum@example.com, to: [ops@example.com], username: requorum, password: "${MAIL_PASSWORD}"}
