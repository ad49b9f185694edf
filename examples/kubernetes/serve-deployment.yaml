# In a queued namespace, each replica queues by itself.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: serve
spec:
  replicas: 2
  selector:
    matchLabels: {app: serve}
  template:
    metadata:
      labels:
        app: serve
      annotations:
        quorate.io/gpu-types: h100_gpus
    spec:
      containers:
        - name: main
          image: busybox
          command: [sleep, infinity]
          resources:
            requests: {cpu: 32}
            limits: {nvidia.com/gpu: 4}
