# It answers zero replicas as etcd-operator does: with one replica, and without the annotations of others. A script
# would come too late, because a restore keeps the zero only for a moment.
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicy
metadata: {name: operator}
spec:
  failurePolicy: Fail
  reinvocationPolicy: Never
  matchConstraints:
    resourceRules: [{apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets]}]
  matchConditions: [{name: zero, expression: object.spec.replicas == 0}]
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: >
          [JSONPatch{op: "replace", path: "/spec/replicas", value: 1},
          JSONPatch{op: "remove", path: "/metadata/annotations"},
          JSONPatch{op: "add", path: "/metadata/labels", value: {"scaled-by": "operator"}}]
---
apiVersion: admissionregistration.k8s.io/v1beta1
kind: MutatingAdmissionPolicyBinding
metadata: {name: operator}
spec: {policyName: operator}
