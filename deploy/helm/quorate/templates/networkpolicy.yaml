{{- $policy := .Values.networkPolicy | default dict }}
{{- $name := include "quorate.name" . }}
{{- if and $policy.enabled .Values.nodes }}
{{- $nodes := include "quorate.selector" (list $ "node") | fromYaml }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
spec:
  podSelector: {matchLabels: {{ toJson $nodes }}}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 7201}]
      from:
        - podSelector: {matchLabels: {{ toJson $nodes }}}
    - ports: [{port: 7101}, {port: 7301}]
      from:
        - podSelector: {matchLabels: {{ omit $nodes "app.kubernetes.io/component" | toJson }}}
        {{- range $policy.clients }}
        - {{ toJson . }}
        {{- end }}
    {{- /* An empty `from` would admit everyone. */}}
    {{- with $policy.monitoring }}
    - ports: [{port: 7301}]
      from: {{ toJson . }}
    {{- end }}
{{- end }}
{{- if and $policy.enabled .Values.webhook.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}-kube
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
spec:
  podSelector:
    matchLabels: {{- include "quorate.selector" (list $ "webhook") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 8443}]
      from: {{ concat $policy.apiServer ($policy.monitoring | default list) | toJson }}
{{- end }}
