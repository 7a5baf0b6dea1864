# It behaves like Bitnami's chart: settings in variables, TLS and a password, a preStop hook that removes the member,
# and a start script that trusts its files. Once the volume has the file "strict", a pod is only ready with a quorum.
apiVersion: v1
kind: ConfigMap
metadata: {name: scripts}
data:
  start: |
    cd /volume
    if grep -qs removed member_removal.log; then rm -r data/*; echo "the member was removed"; exit 1; fi
    if [ -d data/member ] && [ ! -s data/member_id ]; then echo "the member has no id"; exit 1; fi
    [ -s data/member_id ] || (
      until id=$(sh /scripts/ctl member list | grep " $POD," | cut -d , -f 1) && [ "$id" ]; do sleep 1; done
      echo "$id" >data/member_id
    ) &
    unset ETCD_ROOT_PASSWORD
    exec etcd
  stop: |
    sh /scripts/ctl member remove "$(cat /volume/data/member_id)" >/volume/member_removal.log
  ctl: |
    exec etcdctl --endpoints "$ETCD_ADVERTISE_CLIENT_URLS" --cacert /certs/ca.crt --cert /certs/tls.crt \
      --key /certs/tls.key --user "root:$ETCD_ROOT_PASSWORD" "$@"
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: etcd}
spec:
  replicas: 3
  serviceName: etcd
  podManagementPolicy: OrderedReady
  selector: {matchLabels: {app: etcd}}
  template:
    metadata: {labels: {app: etcd}}
    spec:
      securityContext: {runAsNonRoot: true, runAsUser: 1001, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: etcd
          image: registry.k8s.io/etcd:3.6.5-0
          command: [tini-static, --, sh, /scripts/start]
          env:
            - {name: BITNAMI_DEBUG, value: "false"}
            - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: DOMAIN, value: etcd.db.svc.cluster.local}
            - {name: ETCD_NAME, value: $(POD)}
            - {name: ETCD_DATA_DIR, value: /volume/data}
            - {name: ETCD_LISTEN_CLIENT_URLS, value: "https://0.0.0.0:2379"}
            - {name: ETCD_LISTEN_PEER_URLS, value: "http://0.0.0.0:2380"}
            - {name: ETCD_LISTEN_METRICS_URLS, value: "http://0.0.0.0:2381"}
            - {name: ETCD_ADVERTISE_CLIENT_URLS, value: "https://$(POD).$(DOMAIN):2379"}
            - {name: ETCD_INITIAL_ADVERTISE_PEER_URLS, value: "http://$(POD).$(DOMAIN):2380"}
            - name: ETCD_INITIAL_CLUSTER
              value: etcd-0=http://etcd-0.$(DOMAIN):2380,etcd-1=http://etcd-1.$(DOMAIN):2380,etcd-2=http://etcd-2.$(DOMAIN):2380
            - {name: ETCD_CERT_FILE, value: /certs/tls.crt}
            - {name: ETCD_KEY_FILE, value: /certs/tls.key}
            - {name: ETCD_TRUSTED_CA_FILE, value: /certs/ca.crt}
            - {name: ETCD_ROOT_PASSWORD, valueFrom: {secretKeyRef: {name: password, key: etcd-root-password}}}
          readinessProbe:
            exec: {command: [sh, -c, "[ ! -e /volume/strict ] || wget -qO- 127.0.0.1:2381/readyz"]}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle: {preStop: {exec: {command: [sh, /scripts/stop]}}}
          securityContext: {allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: data, mountPath: /volume}
            - {name: certs, mountPath: /certs}
            - {name: scripts, mountPath: /scripts}
      volumes: [{name: certs, secret: {secretName: certs}}, {name: scripts, configMap: {name: scripts}}]
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {storageClassName: etcd, accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
