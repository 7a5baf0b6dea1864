# The network of the host, and a shell before etcd.
services:
  etcd:
    image: quay.io/coreos/etcd:v${VERSION}
    network_mode: host
    volumes: [data:/data]
    command: [sh, -c, exec etcd --name one --data-dir /data/etcd --listen-client-urls http://0.0.0.0:2379
      --advertise-client-urls http://10.78.0.1:2379 --initial-advertise-peer-urls http://10.78.0.1:2380
      --listen-peer-urls http://10.78.0.1:2380]
volumes:
  data:
