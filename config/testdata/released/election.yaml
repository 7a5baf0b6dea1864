clusters:
  dcs:
    endpoints: [http://127.0.0.1:2379]
    stores: [main, offsite]
    schedules: {snapshot: '@every 2s', verify: '@every 3s', expire: '@every 4s', deadline: 60s}
    retention: {last: 1000}
stores:
  main: {s3: {bucket: b, region: us-east-1, endpoint: "http://127.0.0.1:9000", path_style: true}}
  offsite: {file: {path: offsite}}
spool_dir: spool
allow_tmpfs_spool: true
election: {endpoints: [http://127.0.0.1:2379], lease: 3s}
serve: {listen: "127.0.0.1:9379", watch: 1s}
