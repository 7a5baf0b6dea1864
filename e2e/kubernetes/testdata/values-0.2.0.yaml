# The defaults of chart 0.2.0. helm upgrade --reuse-values keeps them, and adds none of a later chart.
image: requorum:latest
imagePullSecrets: []
cluster: etcd
statefulSet: ""
kubeadm: false
hostPaths: []
clusterDomain: cluster.local
etcd:
  endpoints: []
  flags: []
  tlsSecret: ""
  tlsKeys: {ca: ca.crt, cert: tls.crt, key: tls.key}
  username: root
  passwordSecret: ""
  passwordKey: etcd-root-password
store: {}
storeClaim: ""
recipients: []
unencrypted: false
identitySecret: ""
signingSecret: ""
signers: []
drill: "0 9 1 */3 *"
settings:
  schedules: {snapshot: "@hourly", verify: "@daily"}
  capture: 5s
  retention: {hourly: 48, daily: 14, weekly: 8}
configuration: ""
environmentSecret: ""
env: []
serviceAccount:
  create: true
  name: ""
  annotations: {}
podLabels: {}
replicas: 1
spoolSize: 40Gi
spoolClaim: ""
resources:
  requests: {cpu: 100m, memory: 128Mi, ephemeral-storage: 1Gi}
  limits: {memory: 1Gi}
serve:
  tlsSecret: ""
  tokenSecret: ""
cronJob: ""
networkPolicy: false
egressPorts: []
monitoring:
  serviceMonitor: false
  tlsConfig: {}
  rules: false
  dashboard: false
  labels: {}
restore:
  enabled: false
  annotations: {}
  subjects: []
