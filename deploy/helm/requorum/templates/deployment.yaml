{{- if and (include "requorum.enabled" .) (not .Values.cronJob) -}}
{{- if and .Values.spoolClaim (gt (int .Values.replicas) 1) }}{{ fail "spoolClaim needs replicas: 1" }}{{ end -}}
{{- $labels := include "requorum.labels" (list . "serve") -}}
apiVersion: apps/v1
kind: Deployment
{{ include "requorum.metadata" (list . "") }}
spec:
  replicas: {{ .Values.replicas }} # several share the clusters by election; any one of them is enough
  selector: {matchLabels: {{ $labels }}}
  strategy: {rollingUpdate: {maxUnavailable: 1, maxSurge: {{ ternary 1 0 (gt (int .Values.replicas) 1) }}}}
  template:
    metadata:
      {{- $checksum := include (print .Template.BasePath "/configuration.yaml") . | sha256sum | trunc 16 }}
      {{- include "requorum.podMetadata" (list . "serve" (dict "requorum.io/configuration" $checksum)) | nindent 6 }}
    spec:
      serviceAccountName: {{ include "requorum.account" . }}
      automountServiceAccountToken: false
      terminationGracePeriodSeconds: 120 # serve.grace, and a minute to undo what still runs
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ $labels }}}
      {{- include "requorum.pod" (dict "Values" .Values "Release" .Release "keepsQueue" true) | nindent 6 }}
      containers:
        - name: serve
          args: [-c, /etc/requorum/requorum.yaml, serve, --log-format, json]
          {{- include "requorum.container" . | nindent 10 }}
{{- if and .Values.hostNetwork (not (include "requorum.listens" .)) }}
          ports: [{name: loopback, containerPort: 9379}] # so that no two pods need this port of one node
{{- end }}
{{- if include "requorum.listens" . }}
          ports: [{name: https, containerPort: 9379}]
          startupProbe: {httpGet: {path: /readyz, port: https, scheme: HTTPS}, periodSeconds: 2, failureThreshold: 30}
          readinessProbe: {httpGet: {path: /readyz, port: https, scheme: HTTPS}, periodSeconds: 10}
          livenessProbe: {httpGet: {path: /healthz, port: https, scheme: HTTPS}, periodSeconds: 20, failureThreshold: 3}
---
# For Prometheus and for people. Each replica reports the clusters that it leads, so scrape all of them.
apiVersion: v1
kind: Service
{{ include "requorum.metadata" (list . "") }}
spec:
  clusterIP: None
  selector: {{ $labels }}
  ports: [{name: https, port: 9379, targetPort: https}]
{{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "requorum.metadata" (list . "") }}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {{ $labels }}}
{{- end }}
