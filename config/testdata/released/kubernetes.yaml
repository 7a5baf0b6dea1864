clusters:
  dcs:
    endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
    tls: {ca: files/etcd-ca.crt, cert: files/etcd-tls.crt, key: files/etcd-tls.key}
    stores: [main]
    recipients: ["${AGE_RECIPIENT}"]
    schedules: {snapshot: "*/15 * * * *", verify: "30 3 * * *"}
    retention: {last: 24, within: 48h, daily: 7, weekly: 5, monthly: 12}
    objectives: {rpo: 30m}
stores:
  main:
    s3: {bucket: "${S3_BUCKET}", prefix: etcd, region: "${S3_REGION}"}
spool_dir: /var/lib/requorum/spool
election:
  endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
  tls: {ca: files/etcd-ca.crt, cert: files/etcd-tls.crt, key: files/etcd-tls.key}
serve:
  listen: ":9379"
  tls: {cert: files/serve-tls.crt, key: files/serve-tls.key}
  token_file: files/token-token
