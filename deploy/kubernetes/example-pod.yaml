apiVersion: v1
kind: Pod
metadata:
  generateName: example-
spec:
  containers:
    - name: main
      image: busybox
      command: [sleep, "3600"]
      resources:
        requests:
          cpu: "3"
