{{- if and (include "requorum.enabled" .) .Values.networkPolicy -}}
{{- $ports := list 2379 443 }}
{{- if .Values.restore.enabled }}{{ $ports = append $ports 6443 }}{{ end }}
{{- range .Values.egressPorts }}{{ $ports = append $ports (int .) }}{{ end }}
{{- $endpoint := (or (.Values.store).s3 (.Values.store).azure dict).endpoint | default "" }}
{{- with regexFind ":[0-9]+(/|$)" $endpoint | trimAll ":/" }}{{ $ports = append $ports (int .) }}{{ end -}}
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
    - ports: [{port: {{ uniq $ports | join "}, {port: " }}}]
{{- end }}
