# The values from which `make manifests` writes deploy/kubernetes.
image: requorum
cluster: dcs
replicas: 3
networkPolicy: true
environmentSecret: requorum-environment
etcd: {tlsSecret: requorum-etcd}
serve: {tlsSecret: requorum-serve, tokenSecret: requorum-token}
configuration: |
  clusters:
    dcs:
      endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
      tls: {ca: /run/requorum/etcd/ca.crt, cert: /run/requorum/etcd/tls.crt, key: /run/requorum/etcd/tls.key}
      stores: [main]
      recipients: ["${AGE_RECIPIENT}"]
      # files_from: /etc/kubernetes/manifests/kube-apiserver.yaml # see kubeadm/kustomization.yaml
      schedules: {snapshot: "*/15 * * * *", verify: "30 3 * * *"}
      retention: {last: 24, within: 48h, daily: 7, weekly: 5, monthly: 12}
      objectives: {rpo: 30m}
  stores:
    main:
      s3: {bucket: "${S3_BUCKET}", prefix: etcd, region: "${S3_REGION}"}
  spool_dir: /var/lib/requorum/spool
  election:
    endpoints: [https://10.0.0.1:2379, https://10.0.0.2:2379, https://10.0.0.3:2379]
    tls: {ca: /run/requorum/etcd/ca.crt, cert: /run/requorum/etcd/tls.crt, key: /run/requorum/etcd/tls.key}
  serve:
    listen: ":9379"
    tls: {cert: /run/requorum/serve/tls.crt, key: /run/requorum/serve/tls.key}
    token_file: /run/requorum/token/token
