# For `quorate kube --queue-pods quorate`, with rbac.yaml. See docs/integrations/kubernetes-pods.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-kube-pods
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch, delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # Clears the start time of a Job before it resumes.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims, resourceclaimtemplates]
    verbs: [get]
  # Reclaim suspends the top owner of a pod.
  - {apiGroups: [batch], resources: [jobs], verbs: [get, patch]}
  - {apiGroups: [jobset.x-k8s.io], resources: [jobsets], verbs: [get, patch]}
  - {apiGroups: [ray.io], resources: [rayjobs, rayclusters], verbs: [get, patch]}
  - {apiGroups: [trainer.kubeflow.org], resources: [trainjobs], verbs: [get, patch]}
  - {apiGroups: [kubeflow.org], resources: [pytorchjobs, mpijobs], verbs: [get, patch]}
  - {apiGroups: [sparkoperator.k8s.io], resources: [sparkapplications], verbs: [get, patch]}
  - {apiGroups: [workload.codeflare.dev], resources: [appwrappers], verbs: [get, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-kube-pods
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-kube-pods}
subjects:
  - {kind: ServiceAccount, name: quorate-kube, namespace: quorate}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-kube-pods
  namespace: quorate
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-kube-pods
  namespace: quorate
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate-kube-pods}
subjects:
  - {kind: ServiceAccount, name: quorate-kube, namespace: quorate}
