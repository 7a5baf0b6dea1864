{{- /* How pods reach etcd: from the values, or from what runs in the cluster. helm template sees no cluster. */}}

{{- define "requorum.statefulSet" -}}
{{- if and .Values.statefulSet (not .Values.configuration) }}
  {{- lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.statefulSet | toJson }}
{{- else }}{}{{ end }}
{{- end }}

{{- define "requorum.endpoints" -}}
{{- $all := .Values.etcd.endpoints }}
{{- if and (not $all) .Values.statefulSet }}
  {{- with $set := include "requorum.statefulSet" . | fromJson }}
    {{- $scheme := ternary "http" "https" (empty $.Values.etcd.tlsSecret) }}
    {{- if and (eq $scheme "http") (regexMatch `(?i)listen.client.urls(=| +|","value":"|",")https:` (toJson .spec)) }}
      {{- fail "etcd uses TLS: set etcd.tlsSecret to a Secret with its CA and a client's certificate, and etcd.tlsKeys to their names in it" }}
    {{- end }}
    {{- range until (int .spec.replicas) }}
      {{- $pod := printf "%s-%d" $set.metadata.name (add . (dig "ordinals" "start" 0 $set.spec)) }}
      {{- $all = append $all (printf "%s://%s.%s.%s.svc.%s:2379" $scheme $pod $set.spec.serviceName $.Release.Namespace ($.Values.clusterDomain | default "cluster.local")) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not $all }}
  {{- fail "no etcd was found: set statefulSet to one in the namespace of the release, or kubeadm; with statefulSet, helm template and Argo CD also need etcd.endpoints" }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{- /* The user, and the Secret and the key with its password; or nothing. Bitnami's pods show where root's is. */}}
{{- define "requorum.login" -}}
{{- $login := dict }}
{{- $pod := dig "spec" "template" "spec" dict (include "requorum.statefulSet" . | fromJson) }}
{{- $needed := false }}
{{- range $container := $pod.containers }}
  {{- range $env := $container.env }}
    {{- if eq $env.name "ETCD_ROOT_PASSWORD" }}
      {{- $needed = or $env.value $env.valueFrom }}
      {{- with dig "valueFrom" "secretKeyRef" dict $env }}{{ $login = dict "user" "root" "secret" .name "key" .key }}{{ end }}
    {{- else if and (eq $env.name "ETCD_ROOT_PASSWORD_FILE") $env.value }}
      {{- $needed = true }}
      {{- with include "requorum.secretOf" (list $pod $container $env.value) }}
        {{- $login = dict "user" "root" "secret" . "key" (base $env.value) }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- with .Values.etcd }}
  {{- if .passwordSecret }}
    {{- $login = dict "user" .username "secret" .passwordSecret "key" .passwordKey }}
  {{- else if and $needed (not $login) (not .tlsSecret) }}
    {{- fail "etcd has a root password: set etcd.passwordSecret to a Secret that contains it, and etcd.passwordKey" }}
  {{- end }}
{{- end }}
{{- toJson $login }}
{{- end }}

{{- /* The Secret that is mounted whole as the directory of a file. The argument is a list: pod, container, file. */}}
{{- define "requorum.secretOf" -}}
{{- range $mount := (index . 1).volumeMounts }}
  {{- range $volume := (first $).volumes }}
    {{- if and (eq $volume.name $mount.name) (eq (clean $mount.mountPath) (dir (last $))) }}
      {{- $sources := dig "projected" "sources" (list $volume) $volume }}
      {{- with and (eq (len $sources) 1) (first $sources).secret }}
        {{- if not .items }}{{ .secretName | default .name }}{{ end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}
