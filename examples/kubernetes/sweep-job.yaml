# Borrows idle H100s, and is suspended when their owner wants them. Its namespace makes it queued and preemptible.
# See docs/integrations/kubernetes-jobs.md.
apiVersion: batch/v1
kind: Job
metadata:
  name: sweep
  annotations:
    quorate.io/gpu-types: h100_gpus
spec:
  parallelism: 6
  completions: 6
  template:
    spec:
      restartPolicy: Never
      # As long as the pool's notice, so the pods get SIGTERM as soon as the Job is preempted.
      terminationGracePeriodSeconds: 300
      containers:
        - name: main
          image: busybox
          command: [sh, -c, "trap 'exit 143' TERM; sleep 3600 & wait"]
          resources:
            requests: {cpu: 32}
            limits: {nvidia.com/gpu: 4}
