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
  # For the GPU type of a pod that selects none, and for --follow-nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # A queued Job has the priority of its class. Preemptible pods get the class quorate-preemptible, if it exists.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get, list]
  # A workload without requests is refused, unless a LimitRange may add them.
  - {apiGroups: [""], resources: [limitranges], verbs: [list]}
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
