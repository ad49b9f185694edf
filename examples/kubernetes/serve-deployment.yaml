# Each replica queues by itself.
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
        quorate.io/queue: "true"
    spec:
      containers:
        - name: main
          image: busybox
          command: [sleep, infinity]
          resources:
            requests: {cpu: 32}
            limits: {nvidia.com/gpu: 8}
