{{/* The part of the configuration whose change restarts the pods. Adding or replacing a node must not. */}}
{{- define "quorate.sharedConfig" -}}
cluster = {{ quote .Values.cluster }}
data_dir = "/var/lib/quorate/data"
client.listen = "{{ .Values.listenHost }}:7101"
peer.listen = "{{ .Values.listenHost }}:7201"
http.listen = "{{ .Values.listenHost }}:7301"
tls.ca = "/etc/quorate/tls/ca.pem"
{{- if .Values.backup.enabled }}
backup.destination = {{ .Values.backup.destination | default "/var/backups/quorate/scheduled" | quote }}
backup.interval_ms = {{ mul .Values.backup.intervalSeconds 1000 }}
backup.keep = {{ int .Values.backup.keep }}
{{- end }}
{{- include "quorate.oidcConfig" . }}
{{- end }}

{{/* Takes (list $ ORDINAL). */}}
{{- define "quorate.nodeConfig" -}}
{{- $root := first . }}
{{- $values := $root.Values }}
{{- $id := index $values.nodes (last .) | int }}
{{- include "quorate.sharedConfig" $root }}
node_id = {{ $id }}
http.allowed_hosts = {{ append (include "quorate.serviceHosts" $root | fromJsonArray) (include "quorate.host" .) | toJson }}
{{- $file := empty (include "quorate.secretPrefix" $root) | ternary (print "node" $id) (print "pod" (last .)) }}
tls.certificate = "/etc/quorate/tls/{{ $file }}.pem"
tls.key = "/etc/quorate/tls/{{ $file }}.key"
auth.first_token_hash = "{{ $values.auth.adminTokenHash | default (get $values.generated.tokens "admin" | sha256sum) }}"
{{- if le $id (int $values.initialNodes) }}
{{- range until (int $values.initialNodes) }}
[[members]]
node_id = {{ add1 . }}
client_address = "{{ include "quorate.host" (list $root .) }}:7101"
peer_address = "{{ include "quorate.host" (list $root .) }}:7201"
{{- end }}
{{- end }}
{{- end }}

{{- if .Values.nodes }}
{{- include "quorate.generate" . }}
{{- $name := include "quorate.name" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
  annotations:
    quorate.io/fixed: {{ pick .Values "cluster" "initialNodes" | toJson | quote }}
data:
  {{- range $ordinal, $_ := .Values.nodes }}
  {{- $layers := dict "chart" (include "quorate.nodeConfig" (list $ $ordinal)) "user" $.Values.config }}
  {{ $name }}-{{ $ordinal }}.toml: |
    {{- /* tpl lets an old Helm reach the version check of validate.yaml. */}}
    {{- tpl "{{ mergeOverwrite (fromToml .chart) (fromToml .user) | toToml }}" $layers | nindent 4 }}
  {{- end }}
{{- end }}
