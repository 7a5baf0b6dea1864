clusters:
  demo:
    endpoints: [http://127.0.0.1:21001, http://127.0.0.1:21003]
    stores: [demo]
    recipients: [age1wk4pc9vkwyy3umvgmm5xmunfgek7kmt39xnfw4f3u6dajc4dnvfqn49pu9]
    identity_file: files/age.key
    schedules: {snapshot: "@every 2s"}
    objectives: {rpo: 1m, rto: 1m}
    members:
      - name: demo1
        host: local
        peer_url: http://127.0.0.1:21000
        client_url: http://127.0.0.1:21001
        data_dir: /tmp/demo/1
        service:
          start: "start 1"
          stop: "stop 1"
          status: "status 1"
    agents:
      - leased: {prefix: /demo/, expect: [/demo/a, /demo/b]}
stores:
  demo: {"s3": {"bucket": "b", "prefix": "demo", "region": "us-east-1", "endpoint": "http://127.0.0.1:9000", "path_style": true}}
spool_dir: /tmp/demo/spool
allow_tmpfs_spool: true
