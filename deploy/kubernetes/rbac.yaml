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
  # The room of a pod is kept while its owner wants another.
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets]
    verbs: [get]
  # A pod that selects no GPU type counts under that of its node, and is given a type that has a usable node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  # Preemptible pods get the class quorate-preemptible, if it exists.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    resourceNames: [quorate-preemptible]
    verbs: [get]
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
