# Lets the pods read the files of a kubeadm control plane: they run on its nodes, as root without capabilities.
# Add "components: [kubeadm]" to ../kustomization.yaml, and remove the # before files_from in ../configuration.yaml.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target: {kind: Namespace}
    patch: |
      - {op: add, path: /metadata/labels/pod-security.kubernetes.io~1enforce, value: privileged}
  - target: {kind: Deployment}
    patch: |
      - op: add
        path: /spec/template/spec/nodeSelector
        value: {node-role.kubernetes.io/control-plane: ""}
      - op: add
        path: /spec/template/spec/tolerations
        value: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      - {op: add, path: /spec/template/spec/securityContext/runAsNonRoot, value: false}
      - {op: add, path: /spec/template/spec/securityContext/runAsUser, value: 0}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: kubernetes, hostPath: {path: /etc/kubernetes, type: Directory}}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: kubernetes, mountPath: /etc/kubernetes, readOnly: true}
  - target: {kind: CronJob}
    patch: |
      - op: add
        path: /spec/jobTemplate/spec/template/spec/nodeSelector
        value: {node-role.kubernetes.io/control-plane: ""}
      - op: add
        path: /spec/jobTemplate/spec/template/spec/tolerations
        value: [{key: node-role.kubernetes.io/control-plane, operator: Exists}]
      - {op: add, path: /spec/jobTemplate/spec/template/spec/securityContext/runAsNonRoot, value: false}
      - {op: add, path: /spec/jobTemplate/spec/template/spec/securityContext/runAsUser, value: 0}
      - op: add
        path: /spec/jobTemplate/spec/template/spec/volumes/-
        value: {name: kubernetes, hostPath: {path: /etc/kubernetes, type: Directory}}
      - op: add
        path: /spec/jobTemplate/spec/template/spec/containers/0/volumeMounts/-
        value: {name: kubernetes, mountPath: /etc/kubernetes, readOnly: true}
