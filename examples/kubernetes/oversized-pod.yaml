# Asks for more GPUs than the pool has, and is refused. See docs/integrations/kubernetes.md.
apiVersion: v1
kind: Pod
metadata:
  name: oversized
spec:
  containers:
    - name: main
      image: busybox
      command: [sleep, "3600"]
      resources:
        requests: {cpu: 1}
        limits: {nvidia.com/gpu: 1000}
