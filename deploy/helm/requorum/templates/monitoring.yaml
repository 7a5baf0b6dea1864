{{- if include "requorum.enabled" . }}
{{- $m := .Values.monitoring }}
{{- if $m.serviceMonitor }}
{{- $secrets := include "requorum.listenerSecrets" . | fromJson }}
{{- $tls := $m.tlsConfig }}
{{- if not (or $tls .Values.serve.tlsSecret) }}
  {{- $tls = dict "serverName" (include "requorum.serviceHost" .) "ca" (dict "secret" (dict "name" $secrets.tls "key" "ca.crt")) }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "requorum.metadata" (list . "" $m.labels) }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: {{ include "requorum.name" . }}}}
  endpoints:
    - port: https
      scheme: https
      tlsConfig: {{ toJson $tls }}
      authorization: {credentials: {name: {{ quote $secrets.token }}, key: token}}
      honorLabels: true
      relabelings: [{targetLabel: job, replacement: requorum}] # as the rules expect
{{- end }}
{{- if $m.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "requorum.metadata" (list . "" $m.labels) }}
spec:
  {{- .Files.Get "files/rules.yml" | nindent 2 }}
{{- end }}
{{- if $m.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "requorum.metadata" (list . "-dashboard" (dict "grafana_dashboard" "1")) }}
data:
  requorum.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
{{- end }}
