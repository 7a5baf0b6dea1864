{{- $m := .Values.monitoring }}
{{- if $m.serviceMonitor }}
{{- if not (include "requorum.listens" .) }}{{ fail "monitoring.serviceMonitor needs serve.tlsSecret and serve.tokenSecret" }}{{ end }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "requorum.metadata" (list . "") }}
    {{- with $m.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: {{ .Release.Name }}}}
  endpoints:
    - port: https
      scheme: https
      tlsConfig: {{ toJson $m.tlsConfig }}
      authorization: {credentials: {name: {{ quote .Values.serve.tokenSecret }}, key: token}}
      honorLabels: true
      relabelings: [{targetLabel: job, replacement: requorum}] # as the rules expect
{{- end }}
{{- if $m.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "requorum.metadata" (list . "") }}
    {{- with $m.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- .Files.Get "files/rules.yml" | nindent 2 }}
{{- end }}
{{- if $m.dashboard }}
---
apiVersion: v1
kind: ConfigMap
{{ include "requorum.metadata" (list . "-dashboard") }}
    grafana_dashboard: "1"
data:
  requorum.json: {{ .Files.Get "files/dashboard.json" | toJson }}
{{- end }}
