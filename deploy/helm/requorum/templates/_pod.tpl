{{- /* The Secrets that are mounted below /run/requorum, by directory. Every command checks the whole configuration. */}}
{{- define "requorum.secrets" -}}
{{- $v := .Values }}
{{- $password := (include "requorum.login" . | fromJson).secret }}
{{- $listener := include "requorum.listenerSecrets" . | fromJson }}
{{- range $dir, $name := dict "etcd" $v.etcd.tlsSecret "password" $password "identity" $v.identitySecret "signing" $v.signingSecret "serve" $listener.tls "token" $listener.token "store-ca" $v.storeCASecret }}
{{- if $name }}
{{ $dir }}: {{ $name | quote }}
{{- end }}
{{- end }}
{{- end }}

{{- /*
What all pods share. With keepsQueue in the context, the spool outlasts the pod where it can. With hasOwnConfiguration,
the configuration is in an annotation of the pod, because the ConfigMap may still be the old one.
*/}}
{{- define "requorum.pod" -}}
enableServiceLinks: false
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{ toJson . }}
{{- end }}
{{- if .Values.hostNetwork }}
hostNetwork: true
{{- end }}
{{- with .Values.dnsPolicy | default (and .Values.hostNetwork .Values.statefulSet "ClusterFirstWithHostNet") }}
dnsPolicy: {{ . }}
{{- end }}
{{- include "requorum.placement" . }}
{{- $security := dict "runAsNonRoot" (not .Values.kubeadm) "runAsUser" (ternary 0 65532 .Values.kubeadm) "runAsGroup" 65532 }}
{{- $_ := merge $security (dict "fsGroup" 65532 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault")) }}
securityContext:
  {{- mergeOverwrite $security (.Values.podSecurityContext | default dict) | toYaml | nindent 2 }}
volumes:
  {{- if .hasOwnConfiguration }}
  - name: configuration
    downwardAPI:
      items: [{path: requorum.yaml, fieldRef: {fieldPath: "metadata.annotations['requorum.io/configuration']"}}]
  {{- else }}
  - {name: configuration, configMap: {name: {{ include "requorum.name" . }}}}
  {{- end }}
  {{- if and .keepsQueue .Values.spoolClaim }}
  - {name: spool, persistentVolumeClaim: {claimName: {{ quote .Values.spoolClaim }}}}
  {{- else if and .keepsQueue .Values.kubeadm }}
  - {name: spool, hostPath: {path: /var/lib/requorum-{{ .Release.Namespace }}-{{ include "requorum.name" . }}, type: DirectoryOrCreate}}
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
  {{- range .Values.extraVolumes }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{- /*
Where a pod runs. A ReadWriteOnce claim is only on the node of the service, so other pods prefer that node. With
awaitsService in the context they require it, because the service may have no node yet.
*/}}
{{- define "requorum.placement" -}}
{{- $v := .Values }}
{{- $nodes := deepCopy ($v.nodeSelector | default dict) }}
{{- $tolerations := $v.tolerations | default list }}
{{- if $v.kubeadm }}
  {{- $_ := set $nodes "node-role.kubernetes.io/control-plane" "" }}
  {{- $tolerations = append $tolerations (dict "key" "node-role.kubernetes.io/control-plane" "operator" "Exists") }}
{{- end }}

{{- /*
Nothing is stored while the service waits on a dead node, which Kubernetes allows for 300 s. A claim cannot leave such a
node. The first toleration that matches a taint counts, so those of the values come first.
*/}}
{{- if and .keepsQueue (not $v.storeClaim) (not $v.spoolClaim) }}
  {{- range list "not-ready" "unreachable" }}
    {{- $toleration := dict "key" (print "node.kubernetes.io/" .) "operator" "Exists" "effect" "NoExecute" "tolerationSeconds" 10 }}
    {{- $tolerations = append $tolerations $toleration }}
  {{- end }}
{{- end }}
{{- $priority := $v.priorityClassName | default (and .keepsQueue $v.kubeadm "system-cluster-critical") }}

{{- $affinity := deepCopy ($v.affinity | default dict) }}
{{- if and $v.storeClaim (not .keepsQueue) (not $v.cronJob) }}
  {{- $service := dict "matchLabels" (include "requorum.labels" (list . "serve") | fromYaml) }}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $service }}
  {{- $rule := "requiredDuringSchedulingIgnoredDuringExecution" }}
  {{- if not .awaitsService }}
    {{- $rule = "preferredDuringSchedulingIgnoredDuringExecution" }}
    {{- $term = dict "weight" 100 "podAffinityTerm" $term }}
  {{- end }}
  {{- $_ := set $affinity "podAffinity" (dict $rule (list $term)) }}
{{- end }}
{{- /* A rule that keeps the replicas apart could leave no node for a further pod. */}}
{{- if not (or .keepsQueue $v.cronJob) }}{{ $_ := unset $affinity "podAntiAffinity" }}{{ end }}

{{- range $key, $value := dict "nodeSelector" $nodes "tolerations" $tolerations "affinity" $affinity "priorityClassName" $priority }}
  {{- if $value }}{{ dict $key $value | toYaml | nindent 0 }}{{ end }}
{{- end }}
{{- end }}

{{- /* What all containers share. */}}
{{- define "requorum.container" -}}
{{- $image := include "requorum.image" . | fromJson -}}
image: {{ quote $image.name }}
imagePullPolicy: {{ $image.pullPolicy }}
{{- with .Values.environmentSecret }}
envFrom: [{secretRef: {name: {{ quote . }}}}]
{{- end }}
{{- with .Values.env }}
env: {{ toJson . }}
{{- end }}
resources: {{ toJson .Values.resources }}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext:
  {{- mergeOverwrite $security (.Values.securityContext | default dict) | toYaml | nindent 2 }}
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
  {{- range .Values.extraVolumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
