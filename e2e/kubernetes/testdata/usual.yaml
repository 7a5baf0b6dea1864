# The values that most charts have.
enabled: true
fullnameOverride: saver
commonLabels: {team: data}
image: {repository: registry.example/requorum, tag: 20270103, pullPolicy: Always}
podAnnotations: {note: kept}
nodeSelector: {disk: fast}
tolerations: [{key: dedicated, operator: Exists}]
affinity:
  nodeAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - {weight: 1, preference: {matchExpressions: [{key: quiet, operator: Exists}]}}
priorityClassName: urgent
podSecurityContext: {fsGroup: 2000}
securityContext: {readOnlyRootFilesystem: false}
extraVolumes: [{name: extra, emptyDir: {}}]
extraVolumeMounts: [{name: extra, mountPath: /extra}]
