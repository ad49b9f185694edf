{{- if and .Values.webhook.enabled .Values.webhook.queueJobs }}
{{ include "quorate.queueRbac" (list $ "jobs") }}
rules:
  - apiGroups: [batch]
    resources: [jobs]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  # The pods of a preempted Job that outlast its notice.
  - apiGroups: [""]
    resources: [pods]
    verbs: [delete]
  # Clears the start time of a Job before it resumes.
  - {apiGroups: [batch], resources: [jobs/status], verbs: [patch]}
  # Marks the deleted pod of a lost node as failed, so that its Job replaces it.
  - {apiGroups: [""], resources: [pods/status], verbs: [patch]}
  - apiGroups: [resource.k8s.io]
    resources: [resourceclaims, resourceclaimtemplates]
    verbs: [get]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
{{ include "quorate.registration" (list $ "kube") }}
webhooks:
  {{- include "quorate.webhook" (list $ "queue.quorate.io" "/mutate") }}
    sideEffects: None
    objectSelector:
      matchExpressions:
        - {key: quorate.io/queue, operator: Exists}
    rules:
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [jobs]
        scope: Namespaced
  # Labels the new Jobs of a queued namespace, and takes the queue's marks off a copy of a queued Job.
  {{- include "quorate.webhook" (list $ "new-job.queue.quorate.io" "/mutate") }}
    sideEffects: None
    objectSelector:
      matchExpressions:
        - {key: quorate.io/queue, operator: DoesNotExist}
    rules:
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [jobs]
        scope: Namespaced
{{- end }}
