{{/* Takes (list $ COMPONENT NAME HOSTS). */}}
{{- define "quorate.certificate" }}
{{- $tls := (first .).Values.tls }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ index . 2 | quote }}
  {{- include "quorate.metadata" (slice . 0 2) | nindent 2 }}
spec:
  secretName: {{ index . 2 | quote }}
  issuerRef: {{ toJson $tls.issuerRef }}
  duration: {{ mul ($tls.days | default 365) 24 }}h0m0s
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  usages: [digital signature, server auth{{ if eq (index . 1) "node" }}, client auth{{ end }}]
  dnsNames: {{ last . | toJson }}
  ipAddresses: [127.0.0.1]
{{- end }}

{{- if .Values.tls.issuerRef }}
{{- range $ordinal, $_ := .Values.nodes }}
{{- $hosts := include "quorate.nodeHosts" (list $ $ordinal) | fromJsonArray }}
{{- include "quorate.certificate" (list $ "node" (print (include "quorate.secretPrefix" $) $ordinal) $hosts) }}
{{- end }}
{{- if and .Values.webhook.enabled (not .Values.webhook.existingSecret) }}
{{- $hosts := list (printf "%s-kube.%s.svc" (include "quorate.name" .) .Release.Namespace) }}
{{- include "quorate.certificate" (list $ "webhook" (include "quorate.webhookSecret" .) $hosts) }}
{{- end }}
{{- end }}
