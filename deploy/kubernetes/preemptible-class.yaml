# Optional. New preemptible pods get this class, so that the scheduler can clear a node for the pod that reclaims.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: quorate-preemptible
# The cluster autoscaler adds no node for a pod below -10.
value: -1
preemptionPolicy: Never
description: Pods that borrow quota, and give up their node to other pods.
