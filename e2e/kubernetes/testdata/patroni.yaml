# Two Patroni pods that run the programs of their node. SCOPE, ENDPOINTS and PACKAGES are replaced.
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: SCOPE}
spec:
  replicas: 2
  selector: {matchLabels: {cluster-name: SCOPE}}
  template:
    metadata: {labels: {application: patroni, cluster-name: SCOPE}}
    spec:
      terminationGracePeriodSeconds: 20
      containers:
        - name: patroni
          image: registry.k8s.io/pause:3.10.1
          command: [/usr/bin/setpriv, --reuid=postgres, --regid=postgres, --init-groups, /usr/bin/python3, -m, patroni]
          env:
            - {name: NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
            - {name: KUBERNETES_SERVICE_HOST, value: 10.77.0.11}
            - {name: KUBERNETES_SERVICE_PORT, value: "6443"}
            - {name: PYTHONPATH, value: "PACKAGES"}
            - name: PATRONI_CONFIGURATION
              value: |
                scope: SCOPE
                name: $(NAME)
                kubernetes: {labels: {application: patroni}, use_endpoints: ENDPOINTS, pod_ip: $(IP)}
                restapi: {listen: "0.0.0.0:8008", connect_address: "$(IP):8008"}
                bootstrap:
                  initdb: [no-sync, data-checksums]
                  pg_hba: [host replication all 0.0.0.0/0 trust, host all all 0.0.0.0/0 trust]
                  dcs: {ttl: 40, loop_wait: 3, retry_timeout: 15, postgresql: {use_pg_rewind: true}}
                postgresql:
                  listen: 0.0.0.0:5432
                  connect_address: $(IP):5432
                  data_dir: /var/pg/$(NAME)/data
                  bin_dir: /usr/lib/postgresql/15/bin
                  pgpass: /var/pg/$(NAME).pgpass
                  basebackup: {checkpoint: fast}
                  parameters:
                    unix_socket_directories: /var/pg/$(NAME)
                    fsync: "off"
                    shared_buffers: 16MB
                    autovacuum: "off" # only the test commits
                  authentication: {superuser: {username: postgres}, replication: {username: replicator}}
          volumeMounts:
            - {name: usr, mountPath: /usr}
            - {name: usr, mountPath: /lib, subPath: lib}
            - {name: etc, mountPath: /etc}
            - {name: pg, mountPath: /var/pg}
      volumes:
        - {name: usr, hostPath: {path: /usr}}
        - {name: etc, hostPath: {path: /etc}}
        - {name: pg, hostPath: {path: /var/pg}}
---
# Each start of the controller manager deletes Endpoints without a Service.
apiVersion: v1
kind: Service
metadata: {name: SCOPE}
spec: {ports: [{port: 5432}]}
