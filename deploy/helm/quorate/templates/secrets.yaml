{{- include "quorate.generate" . }}
{{- $name := include "quorate.name" . }}
{{- $ca := .Values.generated.ca }}
{{- $days := int (.Values.tls.days | default 3650) }}
{{- with $ca }}
---
# No pod mounts it.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-ca
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  ca.pem: {{ b64enc .Cert }}
  ca.key: {{ b64enc .Key }}
{{- end }}
{{- with .Values.generated.tokens }}
---
# It outlives the release, as the volumes do whose ledger it opens.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tokens
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  {{- range $key, $token := . }}
  {{ $key }}: {{ b64enc $token }}
  {{- end }}
{{- end }}
{{- if .Values.generated.forNodes }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-tls
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
data:
  ca.pem: {{ b64enc $ca.Cert }}
  {{- range $ordinal, $id := .Values.nodes }}
  {{- $hosts := include "quorate.nodeHosts" (list $ $ordinal) | fromJsonArray }}
  {{- $issued := genSignedCertWithKey (print "node-" (int $id)) (list "127.0.0.1") $hosts $days $ca (genPrivateKey "ecdsa") }}
  node{{ int $id }}.pem: {{ b64enc $issued.Cert }}
  node{{ int $id }}.key: {{ b64enc $issued.Key }}
  {{- end }}
{{- end }}
{{- if .Values.generated.forWebhook }}
{{- $hosts := list (printf "%s-kube.%s.svc" $name .Release.Namespace) }}
{{- $issued := genSignedCertWithKey "webhook" (list "127.0.0.1") $hosts $days $ca (genPrivateKey "ecdsa") }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-kube
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
type: kubernetes.io/tls
data:
  tls.crt: {{ b64enc $issued.Cert }}
  tls.key: {{ b64enc $issued.Key }}
{{- end }}
{{- with .Values.generated.pathSecret }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-kube-path
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
data:
  secret: {{ b64enc . }}
{{- end }}
