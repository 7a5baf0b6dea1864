# All Secrets and claims must exist, in the namespace of the release.

image: requorum:latest # `make image` builds it
imagePullSecrets: []

cluster: etcd # its name in commands and in the store

# What to back up: one of these, or etcd.endpoints alone.
statefulSet: "" # its name, in the namespace of the release
kubeadm: false  # the control plane; the pods run on its nodes, as root without capabilities
hostPaths: []   # with kubeadm: directories outside of /etc/kubernetes that have files of the API server

etcd:
  endpoints: []  # default: the pods of the StatefulSet, or the nodes of the control plane
  flags: []      # of etcd, that the template of the StatefulSet does not show
  tlsSecret: ""  # with ca.crt, tls.crt and tls.key
  username: root # counts only with a password
  passwordSecret: ""
  passwordKey: etcd-root-password

# Where to store backups: one of these.
store: {}      # as in the configuration, such as {s3: {bucket: backups, region: eu-central-1}}
storeClaim: "" # a PersistentVolumeClaim, best on other disks than etcd's

# One of recipients and unencrypted.
recipients: []     # public age keys, from `requorum keygen`
unencrypted: false
identitySecret: "" # with requorum.key; verification and restores in the cluster need it
signingSecret: ""  # with requorum-signing.key; list its public key in settings.signers

# More keys of the cluster in the configuration, such as agents.
settings:
  schedules: {snapshot: "@hourly", verify: "@daily"}
  capture: 5s
  retention: {hourly: 48, daily: 14, weekly: 8}
configuration: "" # replaces the whole file

environmentSecret: "" # its keys become variables, such as AWS_ACCESS_KEY_ID
env: []
serviceAccount:
  create: true
  name: ""        # default: that of the release
  annotations: {} # for workload identity, such as eks.amazonaws.com/role-arn
podLabels: {}     # such as azure.workload.identity/use: "true"

replicas: 1 # more than one elect a leader, in the etcd that they back up
spoolSize: 40Gi
# A PersistentVolumeClaim for the spool of one replica, so that changes which wait for a store outlast the pod. Without
# it they outlast only the container; with kubeadm they are in /var/lib/requorum-NAMESPACE-RELEASE on the node.
spoolClaim: ""
resources:
  requests: {cpu: 100m, memory: 128Mi, ephemeral-storage: 1Gi}
  limits: {memory: 1Gi}

# With both, other pods can reach the metrics, the API and the status page.
serve:
  tlsSecret: ""   # with tls.crt and tls.key
  tokenSecret: "" # with token

cronJob: "" # a schedule such as "*/15 * * * *": only take backups, and run no service
networkPolicy: false

monitoring:
  serviceMonitor: false # needs serve
  tlsConfig: {}         # of the ServiceMonitor
  rules: false
  dashboard: false # a ConfigMap for the sidecar of Grafana
  labels: {}

# A Role for restores of the StatefulSet, and a Deployment that has it. That has no pod until you scale it.
restore:
  enabled: false
  subjects: [] # people who get the Role too, such as [{kind: Group, name: on-call}]
