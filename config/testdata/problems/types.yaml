clusters: [a]
stores:
  main: {s3: bucket, file: {path: [x]}}
  two: {file: {path: 2024-01-01}}
  three: {s3: {bucket: "", secret_key: 12345, session_token: "a${b c}d", access_key: "x"}}
spool_dir: {}
allow_tmpfs_spool: 1
election: 7
