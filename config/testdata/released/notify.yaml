clusters:
  dcs:
    endpoints: [http://127.0.0.1:2379]
    stores: [main]
    schedules: {snapshot: '@every 1s', deadline: 20s}
    thresholds: {observations: 1}
    heartbeat: {url_file: files/beat}
stores: {main: {file: {path: store}}}
spool_dir: spool
allow_tmpfs_spool: true
serve: {listen: '127.0.0.1:9380', watch: 1s}
notify: {wait: 1s, to: [{webhook: {url_file: files/hook}}]}
