# `quorate kube` only reads.
apiVersion: v1
kind: Namespace
metadata:
  name: quorate
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: quorate-kube
  namespace: quorate
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: quorate-kube
rules:
  - apiGroups: [""]
    resources: [namespaces, pods, persistentvolumeclaims, services]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: quorate-kube
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: ClusterRole
  name: quorate-kube
subjects:
  - kind: ServiceAccount
    name: quorate-kube
    namespace: quorate
