{{- if and (include "requorum.enabled" .) .Values.networkPolicy -}}
# In: the port of metrics and API, from namespaces that are labelled for it. Out: DNS, etcd, and HTTPS to stores.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "requorum.metadata" (list . "") }}
spec:
  podSelector: {matchLabels: {app.kubernetes.io/name: {{ include "requorum.name" . }}}}
  policyTypes: [Ingress, Egress]
  ingress:
    - from: [{namespaceSelector: {matchLabels: {requorum.io/may-read: "true"}}}]
      ports: [{port: 9379}]
  egress:
    - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
    - ports: [{port: 2379}, {port: 443}{{ if .Values.restore.enabled }}, {port: 6443}{{ end }}{{ range .Values.egressPorts }}, {port: {{ int . }}}{{ end }}]
{{- end }}
