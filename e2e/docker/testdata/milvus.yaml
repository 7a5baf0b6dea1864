# No published port, a bind mount, and loopback as the advertised address.
services:
  etcd:
    container_name: milvus-etcd
    image: quay.io/coreos/etcd:v${VERSION}
    volumes: [./volumes/etcd:/etcd]
    command: etcd -advertise-client-urls=http://127.0.0.1:2379 -listen-client-urls http://0.0.0.0:2379 --data-dir /etcd
