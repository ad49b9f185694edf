# Waits for 16 GPUs, and is never preempted. See docs/integrations/kubernetes-jobs.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
  labels:
    quorate.io/queue: "true"
  annotations:
    quorate.io/priority: "10"
spec:
  parallelism: 2
  completions: 2
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: main
          image: busybox
          command: [sleep, "3600"]
          resources:
            requests: {cpu: 32}
            limits: {nvidia.com/gpu: 8}
