{{- if include "requorum.enabled" . }}
{{- $v := .Values }}
{{- $verify := list "verify" $v.cluster }}
{{- if or $v.unencrypted $v.identitySecret }}{{ $verify = append $verify "--deep" }}{{ end }}
{{- $steps := list (dict "name" "backup" "args" (list "backup" $v.cluster)) (dict "name" "verify" "args" $verify) }}
{{- $steps = append $steps (dict "name" "restore" "args" (list "config" "check") "restores" $v.restore.enabled) }}
{{- /*
helm test --logs prints every pod that exists, also that of a step which has last run in an earlier test. So the later
pods are deleted after each test. Before 4.1, Helm would delete them before it has read their logs. There all steps
have one name, so that each replaces the pod of the last one.
*/}}
{{- $deletesLate := semverCompare ">=4.1.0-0" .Capabilities.HelmVersion.Version }}
{{- range $i, $step := $steps }}
---
# helm test takes a backup, reads it back, and asks whether a restore would work. Each step has a pod of its own,
# because Helm shows no log of an init container.
apiVersion: v1
kind: Pod
metadata:
  name: {{ include "requorum.name" $ }}-test{{ if $deletesLate }}-{{ .name }}{{ end }}
  namespace: {{ $.Release.Namespace }}
  {{- $hook := dict "helm.sh/hook" "test" "helm.sh/hook-weight" (toString $i) "helm.sh/hook-output-log-policy" "hook-failed" }}
  {{- if and $deletesLate (gt $i 0) }}
    {{- $_ := set $hook "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed" }}
  {{- end }}
  {{- include "requorum.podMetadata" (list $ "test" $hook) | nindent 2 }}
spec:
  restartPolicy: Never
  {{- if .restores }}
  serviceAccountName: {{ include "requorum.name" $ }}-restore
  {{- else }}
  serviceAccountName: {{ include "requorum.account" $ }}
  automountServiceAccountToken: false
  {{- end }}
  {{- include "requorum.pod" $ | nindent 2 }}
  containers:
    - name: {{ .name }}
      args: {{ concat (list "-c" "/etc/requorum/requorum.yaml") .args | toJson }}
      {{- include "requorum.container" $ | nindent 6 }}
{{- end }}
{{- end }}
