{{- if and (include "requorum.enabled" .) .Values.serviceAccount.create -}}
# It talks to etcd and to stores, never to the Kubernetes API: no roles, no token.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "requorum.account" . }}
  namespace: {{ .Release.Namespace }}
  labels:
    {{- include "requorum.objectLabels" . | nindent 4 }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
