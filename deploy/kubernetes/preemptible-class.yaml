# Optional. New preemptible pods get this class, so that the scheduler can clear a node for the pod that reclaims.
#
# - A pod that already has a class, including the cluster's default, keeps it. Name this class in its template instead.
# - A queued Job gets the class only with restartPolicy: Never. It also gets a podFailurePolicy that ignores
#   DisruptionTarget, so that evictions do not count against its backoffLimit.
# - The pods of a Job that queue one by one get no class.
apiVersion: scheduling.k8s.io/v1
kind: PriorityClass
metadata:
  name: quorate-preemptible
# The cluster autoscaler adds no node for a pod below -10.
value: -1
preemptionPolicy: Never
description: Pods that borrow quota, and give up their node to other pods.
