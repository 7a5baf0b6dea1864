# All Secrets and claims must exist, in the namespace of the release.

enabled: true # false installs nothing; for the condition of a parent chart
nameOverride: ""     # objects are named RELEASE, or with this RELEASE-NAME
fullnameOverride: "" # their name instead
commonLabels: {}

image: # `make image` builds it. A whole name works too, as in image: registry.example/requorum:1
  registry: ""
  repository: requorum
  tag: ""    # default: the appVersion of the chart
  digest: "" # instead of the tag
  pullPolicy: IfNotPresent
imagePullSecrets: [] # such as [{name: registry}]; the helper pods of a restore use them, too

cluster: etcd # its name in commands and in the store

# What to back up: one of these, or etcd.endpoints alone.
statefulSet: "" # its name, in the namespace of the release
kubeadm: false  # the control plane; the pods run on its nodes, as root without capabilities
hostPaths: []   # with kubeadm: directories outside of /etc/kubernetes that have files of the API server
clusterDomain: cluster.local

etcd:
  endpoints: []  # default: the pods of the StatefulSet, or with kubeadm the member on the pod's node, and its peers
  flags: []      # of etcd, that the template of the StatefulSet does not show
  tlsSecret: ""  # with etcd's CA, and the certificate of a client
  tlsKeys: {ca: ca.crt, cert: tls.crt, key: tls.key} # their names in it
  username: root # counts only with a password
  passwordSecret: "" # default: the one with ETCD_ROOT_PASSWORD of the StatefulSet; Argo CD needs the value
  passwordKey: etcd-root-password

# Where to store backups: one of these.
store: {}      # as in the configuration, such as {s3: {bucket: backups, region: eu-central-1}}
storeClaim: "" # a PersistentVolumeClaim, best on other disks than etcd's

# With MinIO:
#   store: {s3: {bucket: backups, endpoint: "https://minio.example:9000"}}
#   storeCASecret: minio-ca
#   environmentSecret: bucket
storeCASecret: "" # with ca.crt, if the store's certificate is from your own CA

# An install or upgrade fails if a Secret or a claim is missing, or if a Job finds that the store accepts no backup.
# Switch it off if storeClaim is ReadWriteOncePod, or if a service mesh keeps Jobs from ending. The Job runs before an
# upgrade, so that the old service stays. It must run afterwards in a subchart, whose parent can bring the store, and if
# serviceAccount changes. Then give Helm --rollback-on-failure (before Helm 4: --atomic).
checkStore: true

# One of recipients and unencrypted.
recipients: []     # public age keys, from `requorum keygen`
unencrypted: false
identitySecret: "" # with requorum.key; verification, drills and restores in the cluster need it
signingSecret: ""  # with requorum-signing.key, from `requorum keygen --signing`
signers: []        # its public key, and those of other machines that take backups

drill: "0 9 1 */3 *" # when a restore is rehearsed, with identitySecret or unencrypted; "" for never

# More keys of the cluster in the configuration, such as agents.
settings:
  schedules: {snapshot: "@hourly", verify: "@daily"}
  capture: 5s
  retention: {within: 1d, hourly: 48, daily: 14, weekly: 8}
# Who gets the alerts, as in the configuration, such as {to: [{slack: {url: "${SLACK_URL}"}}]} with environmentSecret.
notify: {}
configuration: "" # replaces the whole file, also the keys that notify, serve, signers and storeCASecret would write

environmentSecret: "" # its keys become variables, such as AWS_ACCESS_KEY_ID
env: []
serviceAccount:
  create: true
  name: ""        # default: that of the other objects
  annotations: {} # for workload identity, such as eks.amazonaws.com/role-arn

# For all pods of the chart, in addition to its own settings.
podLabels: {} # such as azure.workload.identity/use: "true"
podAnnotations: {}
nodeSelector: {}
tolerations: [] # without a claim, the service leaves a dead node after 10 s, unless these say otherwise
# A podAntiAffinity must select app.kubernetes.io/component: serve.
affinity: {} # pods beside the service get no podAntiAffinity, and follow it to its storeClaim
priorityClassName: "" # default for the service with kubeadm: system-cluster-critical
hostNetwork: false    # with true, backups need no pod network; port 9379 of the node must be free
dnsPolicy: ""         # Default uses the node's DNS; hostNetwork implies that, unless statefulSet is set
podSecurityContext: {}
securityContext: {}
extraVolumes: []
extraVolumeMounts: []

replicas: 1 # more than one elect a leader, in the etcd that they back up
spoolSize: 40Gi
# A PersistentVolumeClaim for the spool of one replica, so that changes which wait for a store outlast the pod. Without
# it they outlast only the container; with kubeadm they are in /var/lib/requorum-NAMESPACE-DEPLOYMENT on the node.
spoolClaim: ""
resources:
  requests: {cpu: 100m, memory: 128Mi, ephemeral-storage: 1Gi}
  limits: {memory: 1Gi}

# Lets other pods reach the metrics, the API and the status page. The chart generates a token and a certificate for ten
# years, unless you name Secrets. Do that with Argo CD, which would get new ones each time.
serve:
  enabled: false  # both Secrets imply it
  tlsSecret: ""   # with tls.crt and tls.key
  tokenSecret: "" # with token

cronJob: "" # a schedule such as "*/15 * * * *": only take backups, and run no service
networkPolicy: false
egressPorts: [] # that it allows besides DNS, etcd, HTTPS and the store's endpoint, such as [587] for mail

monitoring:
  serviceMonitor: false # implies serve.enabled
  tlsConfig: {}         # of the ServiceMonitor, for serve.tlsSecret
  rules: false
  dashboard: false # a ConfigMap for the sidecar of Grafana
  labels: {}

# A Role for restores of the StatefulSet, and a suspended CronJob that has it. You create a Job from that to restore.
restore:
  enabled: false
  annotations: {} # of its own account, over those of serviceAccount
  subjects: [] # people who get the Role too, such as [{kind: Group, name: on-call}]
