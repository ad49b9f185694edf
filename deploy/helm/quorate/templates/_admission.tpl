{{/* The PEM of the CA of the webhook's certificate. Empty if cert-manager injects it. */}}
{{- define "quorate.webhookCa" -}}
{{- include "quorate.generate" . }}
{{- if .Values.generated.forWebhook }}{{ .Values.generated.ca.Cert }}{{ else }}{{ .Values.webhook.ca }}{{ end }}
{{- end }}

{{/* The metadata of a webhook configuration. Takes (list $ SUFFIX). */}}
{{- define "quorate.registration" -}}
{{- $root := first . -}}
metadata:
  name: {{ include "quorate.name" $root }}-{{ last . }}.{{ $root.Release.Namespace }}
  {{- if not (include "quorate.webhookCa" $root) }}
  annotations:
    cert-manager.io/inject-ca-from: {{ $root.Release.Namespace }}/{{ include "quorate.webhookSecret" $root }}
  {{- end }}
{{- end }}

{{/* One of its webhooks, ending in the expressions of the namespaceSelector. Takes (list $ NAME PATH). */}}
{{- define "quorate.webhook" -}}
{{- $root := first . }}
{{- $name := print (include "quorate.name" $root) "-kube" }}
{{- $namespace := $root.Release.Namespace }}
{{- $webhook := $root.Values.webhook }}
{{- $ca := include "quorate.webhookCa" $root }}
  - name: {{ index . 1 }}
    admissionReviewVersions: [v1]
    failurePolicy: {{ eq $webhook.fail "open" | ternary "Ignore" "Fail" }}
    timeoutSeconds: 10
    clientConfig:
      service: {namespace: {{ quote $namespace }}, name: {{ $name }}, port: 8443, path: {{ with $root.Values.generated.pathSecret }}/{{ . }}{{ end }}{{ last . }}}
      {{- if $ca }}
      caBundle: {{ b64enc $ca }}
      {{- end }}
    namespaceSelector:
      matchExpressions:
        # The webhook and the ledger must be able to start while they are down.
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: {{ concat (list "kube-system" $namespace) $webhook.excludeNamespaces | uniq | toJson }}
        {{- if $webhook.labelledOnly }}
        - {key: quorate.io/scope, operator: Exists}
        {{- end }}
{{- end }}
