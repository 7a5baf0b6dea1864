clusters:
  dcs:
    endpoints: [http://127.0.0.1:1]
    stores: [main]
stores: {main: {file: {path: taken/backups}}}
spool_dir: spool
allow_tmpfs_spool: true
