# A group: its seven pods start together, and may borrow.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: workers
spec:
  replicas: 7
  podManagementPolicy: Parallel
  selector:
    matchLabels: {app: workers}
  template:
    metadata:
      labels:
        app: workers
        quorate.io/group: workers
        quorate.io/group-size: "7"
      annotations:
        quorate.io/gpu-types: h100_gpus
        quorate.io/preemptible: "true"
    spec:
      # As long as the pool's notice, so the pods get SIGTERM as soon as they are preempted.
      terminationGracePeriodSeconds: 300
      containers:
        - name: main
          image: busybox
          command: [sh, -c, "trap exit TERM; sleep infinity & wait"]
          resources:
            requests: {cpu: 32}
            limits: {nvidia.com/gpu: 4}
