clusters:
  dcs:
    endpoints: [http://127.0.0.1:1]
    stores: [main, lost]
    schedules: {snapshot: "@every 1h", verify: "CRON_TZ=Europe/Berlin 30 3 * * *"}
    retention: {last: 24, daily: 7}
    objectives: {rpo: 2h}
    snapshot: {dial_timeout: 1s}
spool_dir: spool
allow_tmpfs_spool: true
stores:
  main: {file: {path: backups}}
  lost: {file: {path: not/there}}
