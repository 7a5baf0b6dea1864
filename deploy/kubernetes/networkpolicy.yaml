# Written by make manifests, from deploy/helm.
# In: the port of metrics and API, from namespaces that are labelled for it. Out: DNS, etcd, and HTTPS to stores.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: requorum
  namespace: requorum
  labels:
    app.kubernetes.io/name: requorum
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: requorum}}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{namespaceSelector: {matchLabels: {requorum.io/may-read: "true"}}}]
      ports: [{port: 9379}]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 2379}, {port: 443}]
