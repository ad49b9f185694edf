# Borrows idle GPUs, and is suspended when their owner wants them. See docs/integrations/kubernetes-jobs.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep
  labels:
    quorate.io/queue: "true"
  annotations:
    quorate.io/preemptible: "true"
spec:
  parallelism: 6
  completions: 6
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
