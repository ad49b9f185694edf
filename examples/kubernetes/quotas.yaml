# The quotas of two namespaces: `quorate apply -f examples/kubernetes/quotas.yaml --under clusters/eu`.
apiVersion: v1
kind: ResourceQuota
metadata:
  name: compute
  namespace: ml
spec:
  hard:
    requests.cpu: "64"
    requests.memory: 256Gi
    requests.nvidia.com/gpu: 8
    limits.memory: 512Gi
    pods: "100"
---
apiVersion: v1
kind: ResourceQuota
metadata:
  name: compute
  namespace: web
spec:
  hard:
    cpu: 7500m
    memory: 16Gi
    count/deployments.apps: "20"
