{{/* Takes (list $ LABELS COMPONENT). */}}
{{- define "quorate.monitoringMetadata" -}}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{ merge dict (index . 1 | default dict) (include "quorate.selector" . | fromYaml) | toJson }}
{{- end }}

{{- $monitor := .Values.serviceMonitor | default dict }}
{{- $name := include "quorate.name" . }}
{{- if and $monitor.enabled .Values.nodes }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  {{- include "quorate.monitoringMetadata" (list $ $monitor.labels "node") | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "node") | nindent 6 }}
      quorate.io/members: "true"
  endpoints:
    - port: https
      scheme: https
      interval: {{ $monitor.interval | default "30s" }}
      authorization:
        credentials: {name: {{ include "quorate.tokenSecret" . | quote }}, key: metrics}
      tlsConfig:
        serverName: {{ $name }}.{{ .Release.Namespace }}.svc
        ca:
          secret: {name: {{ include "quorate.tlsSecret" . | quote }}, key: {{ include "quorate.caKey" . }}}
      relabelings:
        - {action: replace, targetLabel: job, replacement: quorate}
        - {action: replace, targetLabel: cluster, replacement: {{ quote .Values.cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if and $monitor.enabled .Values.webhook.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}-kube
  {{- include "quorate.monitoringMetadata" (list $ $monitor.labels "webhook") | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "webhook") | nindent 6 }}
  endpoints:
    - port: https
      scheme: https
      interval: {{ $monitor.interval | default "30s" }}
      tlsConfig:
        serverName: {{ $name }}-kube.{{ .Release.Namespace }}.svc
        ca:
          {{- if include "quorate.webhookCa" . }}
          configMap: {name: {{ $name }}-kube, key: ca.pem}
          {{- else }}
          secret: {name: {{ .Values.tls.caSecret | default (include "quorate.webhookSecret" .) | quote }}, key: ca.crt}
          {{- end }}
      relabelings:
        - {action: replace, targetLabel: job, replacement: quorate-kube}
        - {action: replace, targetLabel: cluster, replacement: {{ quote .Values.webhook.cluster }}}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if (.Values.prometheusRule).enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "quorate.monitoringMetadata" (list $ .Values.prometheusRule.labels "alerts") | nindent 2 }}
spec: {{- .Files.Get "files/alerts.yml" | nindent 2 }}
{{- end }}
