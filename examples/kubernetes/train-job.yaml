# Waits for 8 H100s, and is never preempted. See docs/integrations/kubernetes-jobs.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: train
  annotations:
    quorate.io/gpu-types: h100_gpus
    quorate.io/preemptible: "false"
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
            limits: {nvidia.com/gpu: 4}
