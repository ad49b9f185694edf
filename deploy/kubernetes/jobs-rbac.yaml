# For `quorate kube --queue-jobs quorate`, with rbac.yaml. See docs/integrations/kubernetes-jobs.md.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-kube-jobs
rules:
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # Deletes the pods of a preempted Job that outlast its notice.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  # Clears the start time of a Job before it resumes.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  # Marks the deleted pod of a lost node as failed, so that its Job replaces it.
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims, resourceclaimtemplates]
    verbs: [get]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-kube-jobs
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: quorate-kube-jobs}
subjects:
  - {kind: ServiceAccount, name: quorate-kube, namespace: quorate}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: quorate-kube-jobs
  namespace: quorate
rules:
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, watch, create, update, delete]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: quorate-kube-jobs
  namespace: quorate
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: quorate-kube-jobs}
subjects:
  - {kind: ServiceAccount, name: quorate-kube, namespace: quorate}
