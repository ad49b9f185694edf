# docs/operations/deployment.md is the guide. The chart needs Helm 3.17 or later.

# For a parent chart's `condition`. This chart does not read it.
enabled: true
# Begins the name of every object, in place of RELEASE-quorate. Fixed after the first install.
fullnameOverride: ""

image:
  # Required. No image is published: build deploy/Containerfile.
  repository: ""
  # The chart's appVersion by default.
  tag: ""
  # sha256:…, which wins over the tag.
  digest: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The ledger's name. Fixed after the first install.
cluster: quorate
# The node id of each pod, by ordinal. Never reuse an id. Empty for a webhook without a ledger of its own.
nodes: [1, 2, 3]
# The nodes 1 to this id form the cluster, and others join it. Fixed after the first install.
initialNodes: 3
clusterDomain: cluster.local
# "[::]" for IPv6.
listenHost: 0.0.0.0
# TOML that is merged over each node's configuration. Keep secrets in `envFrom` or `volumes`.
config: ""

# Fixed after the first install.
storage:
  # If empty, the installed size, or 100Gi. See docs/operations/sizing.md.
  size: ""
  className: ""

service:
  type: ClusterIP
  annotations: {}

tls:
  # Further DNS names under which clients reach the nodes.
  hosts: []
  # The lifetime of certificates. With 0, generated ones last as long as their CA, and cert-manager's 365 days.
  days: 0
  # In place of generated ones: a Secret with ca.pem, and nodeID.pem and nodeID.key for each node.
  existingSecret: ""
  # Or have cert-manager issue them, and the webhook's: {name: NAME, kind: Issuer or ClusterIssuer}.
  issuerRef: {}
  # Or a Secret for each pod, named by this prefix and the pod's ordinal, with tls.crt, tls.key and ca.crt.
  secretPrefix: ""
  # With either: a Secret whose ca.crt has the CAs to trust, in place of the first pod's.
  caSecret: ""

auth:
  # In place of generated tokens: a Secret with admin, metrics and kube, each "qrt_" and 64 hexadecimal digits.
  existingSecret: ""
  # With it, the SHA-256 of its admin token.
  adminTokenHash: ""

# See docs/operations/oidc.md. Further issuers go into `config`.
oidc:
  # The keys of the section [oidc], such as issuer, audience and client_id.
  provider: {}
  # A Secret with the dashboard's client secret under the key client-secret.
  existingSecret: ""
  # Accepts the service account tokens of this Kubernetes cluster, once `issuer` is set.
  serviceAccounts:
    # As in: kubectl get --raw /.well-known/openid-configuration
    issuer: ""
    audience: quorate
    # Principals are oidc/NAME:system:serviceaccount:NAMESPACE:ACCOUNT and group/NAME:NAMESPACE.
    name: kubernetes

backup:
  enabled: true
  # s3://BUCKET/PREFIX, or a folder in `volumeMounts`. If empty, the backup volume of each pod.
  destination: ""
  intervalSeconds: 3600
  keep: 24
  # Fixed after the first install.
  storage:
    enabled: true
    # If empty, the installed size, or 250Gi.
    size: ""
    className: ""

# A backup in `volumeMounts` or an archive, from which initial nodes without data start. Unset it once they run.
restoreFrom: ""
# The flags of `quorate backup restore`, such as --lineage=ID, --to-revision=N or --no-roll-forward.
restoreArgs: [--roll-forward]

# For the pods of the nodes. Without `affinity` they prefer different machines.
resources:
  requests: {cpu: "1", memory: 4Gi}
envFrom: []
volumes: []
volumeMounts: []
podAnnotations: {}
serviceAccountAnnotations: {}
affinity: {}
# One without a labelSelector gets that of these pods.
topologySpreadConstraints: []

# For all pods.
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

# Admits traffic only from the release's own pods and from these peers, each as in the `from` of a NetworkPolicy.
networkPolicy:
  enabled: false
  # To the nodes' gRPC and HTTPS ports.
  clients: []
  # To the webhook, which requires it.
  apiServer: []
  # To the HTTPS ports of both.
  monitoring: []

# For the Prometheus Operator, which finds them by `labels`. See docs/operations/metrics.md.
serviceMonitor:
  enabled: false
  labels: {}
  interval: 30s
prometheusRule:
  enabled: false
  labels: {}

bootstrap:
  resources:
    requests: {cpu: 50m, memory: 64Mi}

# `quorate kube`; see docs/integrations/kubernetes.md.
webhook:
  enabled: false
  # Required: a name for this Kubernetes cluster, unique among those that share the ledger.
  cluster: ""
  replicas: 2
  # closed or open. It also sets the failurePolicy.
  fail: closed
  admissionTtl: 1m
  reconcileEvery: 5m
  # More kinds to count, as RESOURCE[.GROUP]. The webhook may then read them in every namespace, even `secrets`.
  count: []
  # refuse or warn, for a pod that does not request a limited resource.
  missingRequests: refuse
  # Lets a namespace's scope end in {user}, by writing the submitter on each pod and pod template.
  submitters: false
  # The scope of a pool that is to grant no more GPUs than the usable nodes have. Leave it empty with an autoscaler.
  followNodes: ""
  # Lets Jobs wait in the ledger's queue, and the webhook patch Jobs and delete pods. See
  # docs/integrations/kubernetes-jobs.md.
  queueJobs: false
  # Lets pods wait in that queue, and the webhook patch and delete pods and suspend their owners.
  queuePods: false
  # How long a queued Job or group may lack ready pods: 30m if empty, and no limit for 0s.
  readyTimeout: ""
  # The node labels of each GPU type, such as {h100_gpus: {nvidia.com/gpu.product: NVIDIA-H100}}. Appended to `config`.
  gpuTypes: {}
  # The TOML of --config.
  config: ""
  # Besides kube-system and the release's own. List those of network, DNS and storage drivers.
  excludeNamespaces: []
  podAnnotations: {}
  topologySpreadConstraints: []
  # Only namespaces with the label quorate.io/scope are asked about. An annotation alone then enforces nothing.
  labelledOnly: false
  # The PEM of --webhook-client-ca. Without it, the API server proves itself by a secret in the webhook's path.
  clientCa: ""
  # That secret, in place of a generated one: 32 to 63 of a-z and 0-9.
  pathSecret: ""
  # In place of a generated certificate: a Secret with tls.crt and tls.key, and the PEM of its CA.
  existingSecret: ""
  ca: ""
  # With `nodes: []`: each HOST:PORT of the ledger, and a Secret with its ca.pem and a token under the key kube.
  ledger:
    endpoints: []
    secret: ""
  resources:
    requests: {cpu: 100m, memory: 256Mi}
