{{- define "quorate.name" -}}
{{ .Values.fullnameOverride | default (contains "quorate" .Release.Name | ternary .Release.Name (print .Release.Name "-quorate")) }}
{{- end }}

{{/* The next four take (list $ COMPONENT). */}}
{{- define "quorate.selector" -}}
app.kubernetes.io/name: quorate
app.kubernetes.io/instance: {{ (first .).Values.fullnameOverride | default (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ last . }}
{{- end }}

{{- define "quorate.metadata" -}}
namespace: {{ (first .).Release.Namespace | quote }}
labels: {{- include "quorate.selector" . | nindent 2 }}
{{- end }}

{{- define "quorate.podLabels" -}}
{{ include "quorate.selector" . }}
{{- with (first .).Values.podLabels }}{{ toYaml . | nindent 0 }}{{ end }}
{{- end }}

{{- define "quorate.antiAffinity" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
    - weight: 100
      podAffinityTerm:
        topologyKey: kubernetes.io/hostname
        labelSelector:
          matchLabels: {{- include "quorate.selector" . | nindent 12 }}
{{- end }}

{{/* Takes (list $ CONSTRAINTS COMPONENT). */}}
{{- define "quorate.spread" -}}
{{- $selector := dict "matchLabels" (include "quorate.selector" . | fromYaml) }}
{{- with index . 1 -}}
topologySpreadConstraints:
  {{- range . }}
  - {{ set (deepCopy .) "labelSelector" (dig "labelSelector" $selector .) | toJson }}
  {{- end }}
{{- end }}
{{- end }}

{{/* A pod's DNS name. Takes (list $ ORDINAL). */}}
{{- define "quorate.host" -}}
{{- $root := first . }}
{{- $name := include "quorate.name" $root -}}
{{ $name }}-{{ last . }}.{{ $name }}-members.{{ $root.Release.Namespace }}.svc.{{ $root.Values.clusterDomain }}
{{- end }}

{{/* The names that lead to any node, as JSON. */}}
{{- define "quorate.serviceHosts" -}}
{{- $name := include "quorate.name" . }}
{{- $short := print $name "." .Release.Namespace }}
{{- concat (list $name $short (print $short ".svc") (print $short ".svc." .Values.clusterDomain)) .Values.tls.hosts | toJson }}
{{- end }}

{{- define "quorate.endpoints" -}}
{{- range $ordinal, $_ := .Values.nodes }}{{ if $ordinal }},{{ end }}{{ include "quorate.host" (list $ $ordinal) }}:7101{{ end }}
{{- end }}

{{/* The names in a node's certificate, as JSON. Takes (list $ ORDINAL). */}}
{{- define "quorate.nodeHosts" -}}
{{- $root := first . }}
{{- $identity := printf "node-%d.%s.quorate.internal" (index $root.Values.nodes (last .) | int) $root.Values.cluster }}
{{- concat (list $identity (include "quorate.host" .) "localhost") (include "quorate.serviceHosts" $root | fromJsonArray) | toJson }}
{{- end }}

{{/* Empty unless each pod has a Secret of its own. */}}
{{- define "quorate.secretPrefix" -}}
{{ if .Values.tls.secretPrefix }}{{ .Values.tls.secretPrefix }}{{ else if .Values.tls.issuerRef }}{{ include "quorate.name" . }}-tls-{{ end }}
{{- end }}

{{/* The Secret with the nodes' CA, and the CA's key in it. */}}
{{- define "quorate.tlsSecret" -}}
{{- with include "quorate.secretPrefix" . }}{{ $.Values.tls.caSecret | default (print . 0) }}
{{- else }}{{ .Values.tls.existingSecret | default (print (include "quorate.name" .) "-tls") }}
{{- end }}
{{- end }}

{{- define "quorate.caKey" -}}
{{ if and .Values.nodes (include "quorate.secretPrefix" .) }}ca.crt{{ else }}ca.pem{{ end }}
{{- end }}

{{- define "quorate.webhookSecret" -}}
{{ with .Values.webhook.existingSecret }}{{ . }}{{ else }}{{ include "quorate.name" . }}-kube{{ if .Values.tls.issuerRef }}-tls{{ end }}{{ end }}
{{- end }}

{{- define "quorate.tokenSecret" -}}
{{ .Values.auth.existingSecret | default (print (include "quorate.name" .) "-tokens") }}
{{- end }}

{{/* Sets .Values.generated to the CA, the tokens and the webhook's secret: the installed ones, or else new ones, once for all templates. */}}
{{- define "quorate.generate" -}}
{{- if not .Values.generated }}
  {{- $name := include "quorate.name" . }}
  {{- $generated := dict "tokens" dict }}
  {{- $_ := set $generated "forNodes" (and .Values.nodes (not (or .Values.tls.existingSecret (include "quorate.secretPrefix" .)))) }}
  {{- $_ := set $generated "forWebhook" (and .Values.webhook.enabled (not (or .Values.webhook.existingSecret .Values.tls.issuerRef))) }}
  {{- if or $generated.forNodes $generated.forWebhook }}
    {{- with (lookup "v1" "Secret" .Release.Namespace (print $name "-ca")).data }}
      {{- $_ := set $generated "ca" (buildCustomCert (get . "ca.pem") (get . "ca.key")) }}
    {{- else }}
      {{- $_ := set $generated "ca" (genCAWithKey (print $name " CA") 3650 (genPrivateKey "ecdsa")) }}
    {{- end }}
  {{- end }}
  {{- if and .Values.nodes (not .Values.auth.existingSecret) }}
    {{- $installed := (lookup "v1" "Secret" .Release.Namespace (print $name "-tokens")).data | default dict }}
    {{- range list "admin" "metrics" "kube" }}
      {{- $_ := set $generated.tokens . (get $installed . | b64dec | default (print "qrt_" (randBytes 32 | sha256sum))) }}
    {{- end }}
  {{- end }}
  {{- if and .Values.webhook.enabled (not .Values.webhook.clientCa) }}
    {{- $installed := (lookup "v1" "Secret" .Release.Namespace (print $name "-kube-path")).data | default dict }}
    {{- $secret := get $installed "secret" | b64dec | default (randBytes 32 | sha256sum | trunc 48) }}
    {{- $_ := set $generated "pathSecret" (.Values.webhook.pathSecret | default $secret) }}
  {{- end }}
  {{- $_ := set .Values "generated" $generated }}
{{- end }}
{{- end }}

{{- define "quorate.pod" -}}
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "quorate.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}{{ with .Values.image.digest }}@{{ . }}{{ end }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}
