{{- if and .Values.webhook.enabled .Values.webhook.queuePods }}
{{ include "quorate.queueRbac" (list $ "pods") }}
rules:
  - apiGroups: [""]
    resources: [pods]
    verbs: [patch, delete]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # Clears the start time of a Job before it resumes.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims, resourceclaimtemplates]
    verbs: [get]
  # Reclaim suspends the top owner of a pod.
  - {apiGroups: [batch], resources: [jobs], verbs: [get, patch]}
  - {apiGroups: [jobset.x-k8s.io], resources: [jobsets], verbs: [get, patch]}
  - {apiGroups: [ray.io], resources: [rayjobs, rayclusters], verbs: [get, patch]}
  - {apiGroups: [trainer.kubeflow.org], resources: [trainjobs], verbs: [get, patch]}
  - {apiGroups: [kubeflow.org], resources: [pytorchjobs, mpijobs], verbs: [get, patch]}
  - {apiGroups: [sparkoperator.k8s.io], resources: [sparkapplications], verbs: [get, patch]}
  - {apiGroups: [workload.codeflare.dev], resources: [appwrappers], verbs: [get, patch]}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
{{ include "quorate.registration" (list $ "kube-pods") }}
# All selectors of a webhook must match, so the pod's label and the namespace's label need one each.
webhooks:
  {{- range list "pod" "namespace" }}
  {{- include "quorate.webhook" (list $ (print . ".queue.quorate.io") "/mutate") }}
    {{- if eq . "pod" }}
    objectSelector:
      matchExpressions:
    {{- end }}
        - {key: quorate.io/queue, operator: In, values: ["true"]}
    sideEffects: None
    reinvocationPolicy: IfNeeded
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
  {{- end }}
  # Only warns: the warnings of a pod go to its controller, and not to its author.
  {{- include "quorate.webhook" (list $ "owner.queue.quorate.io" "/mutate") | replace "Policy: Fail" "Policy: Ignore" }}
    sideEffects: None
    rules:
      - apiGroups: [apps, batch, jobset.x-k8s.io, ray.io, kubeflow.org]
        apiVersions: ["*"]
        operations: [CREATE]
        resources:
          [deployments, statefulsets, daemonsets, jobs, cronjobs, jobsets, rayjobs, rayclusters, pytorchjobs, mpijobs]
        scope: Namespaced
{{- end }}
