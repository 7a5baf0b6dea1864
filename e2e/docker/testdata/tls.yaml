# Client certificates, which have other paths on the host, and no published port.
services:
  etcd:
    image: quay.io/coreos/etcd:v${VERSION}
    volumes: [data:/etcd, ./certs:/tls:ro]
    environment: {ETCDCTL_CACERT: /tls/ca.pem, ETCDCTL_CERT: /tls/client.pem, ETCDCTL_KEY: /tls/client-key.pem,
      ETCDCTL_ENDPOINTS: "https://localhost:2379"}
    command: etcd --data-dir /etcd --listen-client-urls https://0.0.0.0:2379
      --advertise-client-urls https://localhost:2379 --client-cert-auth --trusted-ca-file /tls/ca.pem
      --cert-file /tls/server.pem --key-file /tls/server-key.pem
volumes:
  data:
