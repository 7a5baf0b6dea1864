{{- /* What the pods may reach. */}}
{{- define "requorum.egress" -}}
{{- $v := .Values }}
{{- $ports := list 2379 443 }}
{{- if $v.restore.enabled }}{{ $ports = append $ports 6443 }}{{ end }}
{{- range $v.egressPorts }}{{ $ports = append $ports (int .) }}{{ end }}

{{- $store := or ($v.store).s3 ($v.store).azure dict }}
{{- range $url := append ($v.etcd.endpoints | default list) ($store.endpoint | default "") }}
  {{- $port := regexFind ":[0-9]+(/|$)" $url | trimAll ":/" | default (ternary "80" "443" (hasPrefix "http:" $url)) }}
  {{- $ports = append $ports (int $port) }}
{{- end -}}

egress:
  - ports: [{port: 53, protocol: UDP}, {port: 53, protocol: TCP}]
  - ports: [{port: {{ uniq $ports | join "}, {port: " }}}]
{{- end -}}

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
  {{- include "requorum.egress" . | nindent 2 }}
{{- end }}
