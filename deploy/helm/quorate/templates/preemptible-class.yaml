{{- with .Values.webhook }}
{{- if and .enabled .preemptibleClass (or .queueJobs .queuePods) }}
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: quorate-preemptible
  annotations:
    # A Job that names a deleted class can create no pods.
    helm.sh/resource-policy: keep
# The cluster autoscaler adds no node for a pod below -10.
value: -1
preemptionPolicy: Never
description: Pods that borrow quota, and give up their node to other pods.
{{- end }}
{{- end }}
