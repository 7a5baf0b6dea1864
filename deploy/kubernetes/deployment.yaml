# Written by make manifests, from deploy/helm.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: requorum
  namespace: requorum
  labels:
    app.kubernetes.io/name: requorum
spec:
  maxUnavailable: 1
  selector: {matchLabels: {app.kubernetes.io/name: requorum, app.kubernetes.io/component: serve}}
---
# For Prometheus and for people. Each replica reports the clusters that it leads, so scrape all of them.
apiVersion: v1
kind: Service
metadata:
  name: requorum
  namespace: requorum
  labels:
    app.kubernetes.io/name: requorum
spec:
  clusterIP: None
  selector: {app.kubernetes.io/name: requorum, app.kubernetes.io/component: serve}
  ports: [{name: https, port: 9379, targetPort: https}]
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: requorum
  namespace: requorum
  labels:
    app.kubernetes.io/name: requorum
spec:
  replicas: 3 # several share the clusters by election; any one of them is enough
  selector: {matchLabels: {app.kubernetes.io/name: requorum, app.kubernetes.io/component: serve}}
  strategy: {rollingUpdate: {maxUnavailable: 1, maxSurge: 1}}
  template:
    metadata:
      labels:
        app.kubernetes.io/component: serve
        app.kubernetes.io/name: requorum
      annotations:
        requorum.io/configuration: 8ddf9193cbe5c3bf
    spec:
      serviceAccountName: requorum
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120 # serve.grace, and a minute to undo what still runs
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {app.kubernetes.io/name: requorum, app.kubernetes.io/component: serve}}
      enableServiceLinks: false
      tolerations:
      - effect: NoExecute
        key: node.kubernetes.io/not-ready
        operator: Exists
        tolerationSeconds: 10
      - effect: NoExecute
        key: node.kubernetes.io/unreachable
        operator: Exists
        tolerationSeconds: 10
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      volumes:
        - {name: configuration, configMap: {name: requorum}}
        - {name: spool, emptyDir: {sizeLimit: 40Gi}} # on the node's disk, not in memory
        - {name: etcd, secret: {secretName: "requorum-etcd", defaultMode: 0440}}
        - {name: serve, secret: {secretName: "requorum-serve", defaultMode: 0440}}
        - {name: token, secret: {secretName: "requorum-token", defaultMode: 0440}}
      containers:
        - name: serve
          args: [-c, /etc/requorum/requorum.yaml, serve, --log-format, json]
          image: "requorum"
          imagePullPolicy: IfNotPresent
          envFrom: [{secretRef: {name: "requorum-environment"}}]
          resources: {"limits":{"memory":"1Gi"},"requests":{"cpu":"100m","ephemeral-storage":"1Gi","memory":"128Mi"}}
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
              - ALL
            readOnlyRootFilesystem: true
          volumeMounts:
            - {name: configuration, mountPath: /etc/requorum, readOnly: true}
            - {name: spool, mountPath: /var/lib/requorum/spool}
            - {name: etcd, mountPath: /run/requorum/etcd, readOnly: true}
            - {name: serve, mountPath: /run/requorum/serve, readOnly: true}
            - {name: token, mountPath: /run/requorum/token, readOnly: true}
          ports: [{name: https, containerPort: 9379}]
          startupProbe: {httpGet: {path: /readyz, port: https, scheme: HTTPS}, periodSeconds: 2, failureThreshold: 30}
          readinessProbe: {httpGet: {path: /readyz, port: https, scheme: HTTPS}, periodSeconds: 10}
          livenessProbe: {httpGet: {path: /healthz, port: https, scheme: HTTPS}, periodSeconds: 20, failureThreshold: 3}
