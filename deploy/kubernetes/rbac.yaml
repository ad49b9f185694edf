# The read-only service account of `quorate kube`. See docs/integrations/kubernetes.md.
#
# A pod that runs as this account needs no --kubeconfig. Elsewhere, write a kubeconfig:
#
#   umask 077
#   kubectl -n quorate create token quorate-kube --duration 24h > token
#   kubectl config view --minify --flatten > kubeconfig
#
# In the copy, replace all of users[0].user with `tokenFile: token`. Replace the token before it expires, which needs no
# restart. Client certificates and exec plugins work too, but proxy-url and insecure-skip-tls-verify do not.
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
  # A pod's capacity is kept while its owner wants a replacement.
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
