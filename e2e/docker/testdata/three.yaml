# Three members, of which only the first publishes a port.
x-member: &member
  image: quay.io/coreos/etcd:v${VERSION}
  restart: always
  environment:
    ETCD_DATA_DIR: /etcd
    ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
    ETCD_LISTEN_PEER_URLS: http://0.0.0.0:2380
    ETCD_INITIAL_CLUSTER: etcd1=http://etcd1:2380,etcd2=http://etcd2:2380,etcd3=http://etcd3:2380
services:
  etcd1:
    <<: *member
    volumes: [data1:/etcd]
    command: etcd --name etcd1 --advertise-client-urls http://etcd1:2379 --initial-advertise-peer-urls http://etcd1:2380
    ports: [12379:2379]
  etcd2:
    <<: *member
    volumes: [data2:/etcd]
    command: etcd --name etcd2 --advertise-client-urls http://etcd2:2379 --initial-advertise-peer-urls http://etcd2:2380
  etcd3:
    <<: *member
    volumes: [data3:/etcd]
    command: etcd --name etcd3 --advertise-client-urls http://etcd3:2379 --initial-advertise-peer-urls http://etcd3:2380
volumes:
  data1:
  data2:
  data3:
