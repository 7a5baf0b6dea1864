clusters:
  dcs: {endpoints: [http://127.0.0.1:1], stores: [main], snapshot: {dial_timeout: 1s}}
spool_dir: deep/er/spool
allow_tmpfs_spool: true
stores:
  main: {file: {path: backups}}
  third: {file: {path: third}}
