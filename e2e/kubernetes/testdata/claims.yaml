# A StatefulSet, a retained volume for it, and a spare one.
{apiVersion: v1, kind: Namespace, metadata: {name: db}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pg0, labels: {volume: pg}}
spec: {storageClassName: pg, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /var/pg0}}
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: pg1, labels: {volume: pg}}
spec: {storageClassName: pg, capacity: {storage: 1Gi}, accessModes: [ReadWriteOnce], hostPath: {path: /var/pg1}}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: pg, namespace: db}
spec:
  selector: {matchLabels: {app: pg}}
  template:
    metadata: {labels: {app: pg}}
    spec:
      containers: [{name: pg, image: "registry.k8s.io/pause:3.10.1", volumeMounts: [{name: d, mountPath: /d}]}]
  volumeClaimTemplates:
    - metadata: {name: d}
      spec: {storageClassName: pg, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
