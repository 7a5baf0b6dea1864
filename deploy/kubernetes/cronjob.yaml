# Written by make manifests, from deploy/helm.
# Instead of the Deployment, where a backup now and then is enough: no watching, no metrics, no retention and no
# verification. A run that fails shows as a failed job.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: requorum-backup-dcs
  namespace: requorum
  labels:
    app.kubernetes.io/name: requorum
spec:
  schedule: "*/15 * * * *"
  timeZone: Etc/UTC
  concurrencyPolicy: Forbid
  startingDeadlineSeconds: 600
  successfulJobsHistoryLimit: 1
  failedJobsHistoryLimit: 3
  jobTemplate:
    spec:
      backoffLimit: 2
      activeDeadlineSeconds: 3600
      template:
        metadata:
          labels:
            app.kubernetes.io/component: backup
            app.kubernetes.io/name: requorum
        spec:
          restartPolicy: Never
          serviceAccountName: requorum
          automountServiceAccountToken: false
          enableServiceLinks: false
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
            - name: backup
              args: [-c, /etc/requorum/requorum.yaml, -o, json, backup, "dcs", --refuse-held]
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
