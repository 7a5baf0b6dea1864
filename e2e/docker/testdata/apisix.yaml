# A published port, a named volume, user 1001, a start script, and a name that only the network knows.
services:
  etcd:
    image: bitnami/etcd:${VERSION}
    restart: always
    volumes: [data:/bitnami/etcd]
    environment:
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ports: [2379:2379]
volumes:
  data:
