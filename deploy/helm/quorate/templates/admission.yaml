{{- if .Values.webhook.enabled }}
{{- include "quorate.generate" . }}
{{- $name := print (include "quorate.name" .) "-kube" }}
{{- $clusterWide := print $name "." .Release.Namespace }}
{{- $webhook := .Values.webhook }}
{{- $isInjected := and .Values.tls.issuerRef (not $webhook.existingSecret) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterWide }}
rules:
  - apiGroups: [""]
    resources: [namespaces, pods, persistentvolumeclaims, services]
    verbs: [get, list, watch]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterWide }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $clusterWide }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: {{ $clusterWide }}
  {{- if $isInjected }}
  annotations:
    cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ include "quorate.webhookSecret" . }}
  {{- end }}
webhooks:
  - name: quota.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    failurePolicy: {{ eq $webhook.fail "open" | ternary "Ignore" "Fail" }}
    timeoutSeconds: 10
    clientConfig:
      service: {namespace: {{ quote .Release.Namespace }}, name: {{ $name }}, port: 8443, path: /validate}
      {{- if not $isInjected }}
      caBundle: {{ or $webhook.ca (.Values.generated.ca).Cert | b64enc }}
      {{- end }}
    namespaceSelector:
      matchExpressions:
        # The webhook and the ledger must be able to start while they are down.
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ concat (list "kube-system" .Release.Namespace) $webhook.excludeNamespaces | uniq | toJson }}
        {{- if $webhook.labelledOnly }}
        - {key: quorate.io/scope, operator: Exists}
        {{- end }}
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, pods/resize, persistentvolumeclaims, services]
        scope: Namespaced
{{- end }}
