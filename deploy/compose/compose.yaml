# An etcd, and requorum serve beside it: hourly backups, and each change within seconds. As root, in this directory:
#
#   install -d -o 65532 -g 65532 /srv/requorum /srv/requorum/backups /srv/requorum/spool
#   docker compose up -d
#
# The service gets no access to Docker. Restore as root on the host, in this directory: requorum restore dcs
services:
  etcd:
    image: quay.io/coreos/etcd:v3.7.5
    container_name: etcd
    restart: always
    command:
      - etcd
      - --name=etcd
      - --data-dir=/etcd
      - --listen-client-urls=http://0.0.0.0:2379
      - --advertise-client-urls=http://etcd:2379
    volumes:
      - etcd-data:/etcd

  requorum:
    image: ${REQUORUM_IMAGE:-requorum:latest} # make image builds it
    restart: always
    depends_on: [etcd]
    read_only: true
    cap_drop: [ALL]
    stop_grace_period: 90s # it finishes its backup, and stores the last changes
    volumes:
      - ./requorum.yaml:/etc/requorum/requorum.yaml:ro
      # The same path as on the host, so that one configuration fits both. It is no volume, which `down -v` removes.
      - /srv/requorum:/srv/requorum

volumes:
  etcd-data:
    name: etcd-data
