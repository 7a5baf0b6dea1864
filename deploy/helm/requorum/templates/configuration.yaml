{{- define "requorum.endpoints" -}}
{{- $all := .Values.etcd.endpoints }}
{{- if and (not $all) .Values.statefulSet }}
  {{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Values.statefulSet }}
    {{- $set := . }}
    {{- range until (int .spec.replicas) }}
      {{- $scheme := ternary "http" "https" (empty $.Values.etcd.tlsSecret) }}
      {{- $pod := printf "%s-%d" $set.metadata.name (add . (dig "ordinals" "start" 0 $set.spec)) }}
      {{- $all = append $all (printf "%s://%s.%s.%s.svc.cluster.local:2379" $scheme $pod $set.spec.serviceName $.Release.Namespace) }}
    {{- end }}
  {{- end }}
{{- else if and (not $all) .Values.kubeadm }}
  {{- range (lookup "v1" "Pod" "kube-system" "").items }}
    {{- with dig "annotations" "kubeadm.kubernetes.io/etcd.advertise-client-urls" "" .metadata }}
      {{- $all = append $all (first (splitList "," .)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if not $all }}
  {{- fail "no etcd was found: set statefulSet to one with replicas in the namespace of the release, or kubeadm; helm template and Argo CD also need etcd.endpoints" }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{- define "requorum.configuration" -}}
{{- $v := .Values }}
{{- if and $v.statefulSet $v.kubeadm }}{{ fail "set only one of statefulSet and kubeadm" }}{{ end }}
{{- if eq (empty $v.store) (empty $v.storeClaim) }}{{ fail "set one of store and storeClaim" }}{{ end }}
{{- if ne (empty $v.recipients) $v.unencrypted }}{{ fail "set one of recipients and unencrypted" }}{{ end }}
{{- if ne (empty $v.serve.tlsSecret) (empty $v.serve.tokenSecret) }}{{ fail "set both serve.tlsSecret and serve.tokenSecret" }}{{ end }}

{{- $connection := dict "endpoints" (include "requorum.endpoints" . | fromJsonArray) }}
{{- if $v.etcd.tlsSecret }}
  {{- $_ := set $connection "tls" (dict "ca" "/run/requorum/etcd/ca.crt" "cert" "/run/requorum/etcd/tls.crt" "key" "/run/requorum/etcd/tls.key") }}
{{- else if $v.kubeadm }}
  {{- $dir := "/etc/kubernetes/pki/etcd/" }}
  {{- $_ := set $connection "tls" (dict "ca" (print $dir "ca.crt") "cert" (print $dir "healthcheck-client.crt") "key" (print $dir "healthcheck-client.key")) }}
{{- end }}
{{- if $v.etcd.passwordSecret }}
  {{- $_ := merge $connection (dict "username" $v.etcd.username "password_file" (print "/run/requorum/password/" $v.etcd.passwordKey)) }}
{{- end }}

{{- $cluster := merge (dict "stores" (list "main")) $connection }}
{{- if $v.recipients }}{{ $_ := set $cluster "recipients" $v.recipients }}{{ end }}
{{- if $v.identitySecret }}{{ $_ := set $cluster "identity_file" "/run/requorum/identity/requorum.key" }}{{ end }}
{{- if $v.signingSecret }}{{ $_ := set $cluster "signing_key_file" "/run/requorum/signing/requorum-signing.key" }}{{ end }}
{{- if $v.statefulSet }}
  {{- $_ := set $cluster "statefulset" (dict "name" (print .Release.Namespace "/" $v.statefulSet) "image" $v.image) }}
  {{- if $v.etcd.flags }}{{ $_ := set $cluster.statefulset "flags" $v.etcd.flags }}{{ end }}
{{- else if $v.kubeadm }}
  {{- $_ := set $cluster "agents" (list (dict "kubernetes" dict)) }}
  {{- $_ := set $cluster "files_from" "/etc/kubernetes/manifests/kube-apiserver.yaml" }}
{{- end }}

{{- $file := dict "clusters" (dict $v.cluster (mergeOverwrite $cluster $v.settings)) "spool_dir" "/var/lib/requorum/spool" }}
{{- $_ := set $file "stores" (dict "main" ($v.store | default (dict "file" (dict "path" "/backups")))) }}
{{- if gt (int $v.replicas) 1 }}{{ $_ := set $file "election" $connection }}{{ end }}
{{- if include "requorum.listens" . }}
  {{- $_ := set $file "serve" (dict "listen" ":9379" "token_file" "/run/requorum/token/token" "tls" (dict "cert" "/run/requorum/serve/tls.crt" "key" "/run/requorum/serve/tls.key")) }}
{{- end }}
{{- toYaml $file }}
{{- end -}}

apiVersion: v1
kind: ConfigMap
{{ include "requorum.metadata" (list . "") }}
data:
  requorum.yaml: |
    {{- if .Values.configuration }}
    {{- trim .Values.configuration | nindent 4 }}
    {{- else }}
    {{- include "requorum.configuration" . | nindent 4 }}
    {{- end }}
