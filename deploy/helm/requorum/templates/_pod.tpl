{{- define "requorum.account" }}{{ .Values.serviceAccount.name | default .Release.Name }}{{ end }}

{{- define "requorum.listens" }}{{ if and .Values.serve.tlsSecret .Values.serve.tokenSecret }}yes{{ end }}{{ end }}

{{- /* The metadata of an object. The argument is a list: the context, and the end of the name. */}}
{{- define "requorum.metadata" -}}
{{- $ := first . -}}
metadata:
  name: {{ $.Release.Name }}{{ last . }}
  namespace: {{ $.Release.Namespace }}
  labels:
    app.kubernetes.io/name: {{ $.Release.Name }}
{{- end }}

{{- /* The labels that select pods. The argument is a list: the context, and the component. */}}
{{- define "requorum.labels" -}}
{app.kubernetes.io/name: {{ (first .).Release.Name }}, app.kubernetes.io/component: {{ last . }}}
{{- end }}

{{- define "requorum.podLabels" -}}
{{ merge (include "requorum.labels" . | fromYaml) (first .).Values.podLabels | toYaml }}
{{- end }}

{{- /* The Secrets that are mounted below /run/requorum, by directory. Every command checks the whole configuration. */}}
{{- define "requorum.secrets" -}}
{{- $v := .Values }}
{{- $password := (include "requorum.login" . | fromJson).secret }}
{{- range $dir, $name := dict "etcd" $v.etcd.tlsSecret "password" $password "identity" $v.identitySecret "signing" $v.signingSecret "serve" $v.serve.tlsSecret "token" $v.serve.tokenSecret }}
{{- if $name }}
{{ $dir }}: {{ $name | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /* What all pods share. With keepsQueue in the context, the spool outlasts the pod where it can. */}}
{{- define "requorum.pod" -}}
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- if .Values.kubeadm }}
nodeSelector: {node-role.kubernetes.io/control-plane: ""}
tolerations: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
{{- end }}
{{- if and .Values.storeClaim (not .keepsQueue) }}
affinity: # a ReadWriteOnce claim is only on the node of the service, while that runs
  podAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector: {matchLabels: {{ include "requorum.labels" (list . "serve") }}}
{{- end }}
securityContext:
  runAsNonRoot: {{ not .Values.kubeadm }}
  runAsUser: {{ ternary 0 65532 .Values.kubeadm }}
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
volumes:
  - {name: configuration, configMap: {name: {{ .Release.Name }}}}
  {{- if and .keepsQueue .Values.spoolClaim }}
  - {name: spool, persistentVolumeClaim: {claimName: {{ quote .Values.spoolClaim }}}}
  {{- else if and .keepsQueue .Values.kubeadm }}
  - {name: spool, hostPath: {path: /var/lib/requorum-{{ .Release.Namespace }}-{{ .Release.Name }}, type: DirectoryOrCreate}}
  {{- else }}
  - {name: spool, emptyDir: {sizeLimit: {{ .Values.spoolSize }}}} # on the node's disk, not in memory
  {{- end }}
  {{- range $dir, $name := include "requorum.secrets" . | fromYaml }}
  - {name: {{ $dir }}, secret: {secretName: {{ $name | quote }}, defaultMode: 0440}}
  {{- end }}
  {{- with .Values.storeClaim }}
  - {name: store, persistentVolumeClaim: {claimName: {{ quote . }}}}
  {{- end }}
  {{- if .Values.kubeadm }}
  - {name: kubernetes, hostPath: {path: /etc/kubernetes, type: Directory}}
  {{- range $i, $path := .Values.hostPaths }}
  - {name: host-{{ $i }}, hostPath: {path: {{ quote $path }}}}
  {{- end }}
  {{- end }}
{{- end }}

{{- /* What all containers share. */}}
{{- define "requorum.container" -}}
image: {{ .Values.image | quote }}
imagePullPolicy: IfNotPresent
{{- with .Values.environmentSecret }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
{{- with .Values.env }}
env: {{ toJson . }}
{{- end }}
resources: {{ toJson .Values.resources }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
volumeMounts:
  - {name: configuration, mountPath: /etc/requorum, readOnly: true}
  - {name: spool, mountPath: /var/lib/requorum/spool}
  {{- range $dir, $name := include "requorum.secrets" . | fromYaml }}
  - {name: {{ $dir }}, mountPath: /run/requorum/{{ $dir }}, readOnly: true}
  {{- end }}
  {{- if .Values.storeClaim }}
  - {name: store, mountPath: /backups}
  {{- end }}
  {{- if .Values.kubeadm }}
  - {name: kubernetes, mountPath: /etc/kubernetes, readOnly: true}
  {{- range $i, $path := .Values.hostPaths }}
  - {name: host-{{ $i }}, mountPath: {{ quote $path }}, readOnly: true}
  {{- end }}
  {{- end }}
{{- end }}
