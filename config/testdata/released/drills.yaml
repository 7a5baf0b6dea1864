clusters:
  dcs:
    endpoints: [http://127.0.0.1:2379]
    stores: [main, far]
    schedules: {snapshot: "*/5 * * * *", drill: "0 9 1 */3 *"}
    objectives: {rpo: 10m, rto: 5m, drill_age: 100d}
    drill_signing_key_file: files/drills.key
    thresholds: {quota: 8GiB}
stores:
  main: {file: {path: main}}
  far: {file: {path: far, mounted: true}}
election:
  endpoints: [https://10.0.2.1:2379, https://10.0.2.2:2379, https://10.0.2.3:2379]
  tls: {ca: files/ca.pem, cert: files/backup.pem, key: files/backup-key.pem}
serve:
  listen: 10.0.3.1:9379
  tls: {cert: files/serve.pem, key: files/serve-key.pem}
  token_file: files/token
