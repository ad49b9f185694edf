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
{{- end }}
