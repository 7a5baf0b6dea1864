# helm test takes a backup, and reads it back. Without the private key, only the stored bytes are compared.
apiVersion: v1
kind: Pod
metadata:
  name: {{ .Release.Name }}-test
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "requorum.podLabels" (list . "test") | nindent 4 }}
  annotations: {helm.sh/hook: test}
spec:
  restartPolicy: Never
  serviceAccountName: {{ include "requorum.account" . }}
  automountServiceAccountToken: false
  {{- include "requorum.pod" . | nindent 2 }}
  initContainers:
    - name: backup
      args: [-c, /etc/requorum/requorum.yaml, backup, {{ quote .Values.cluster }}]
      {{- include "requorum.container" . | nindent 6 }}
  containers:
    - name: verify
      args: [-c, /etc/requorum/requorum.yaml, verify, {{ quote .Values.cluster }}{{ if or .Values.unencrypted .Values.identitySecret }}, --deep{{ end }}]
      {{- include "requorum.container" . | nindent 6 }}
