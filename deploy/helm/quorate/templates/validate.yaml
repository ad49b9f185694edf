{{/* Checks that values.schema.json cannot express, or cannot explain. */}}
{{- /* Older versions lack fromToml. The chart calls it through tpl, or they would fail to parse before this check. */}}
{{- if regexMatch `^v?3\.(\d|1[0-6])\b` .Capabilities.HelmVersion.Version }}
  {{- fail (print "this chart needs Helm 3.17 or later, not " .Capabilities.HelmVersion.Version) }}
{{- end }}
{{- $name := include "quorate.name" . }}
{{- $initial := int .Values.initialNodes }}
{{- $webhook := .Values.webhook }}
{{- if not .Values.image.repository }}
  {{- fail "set image.repository: no image is published, so build deploy/Containerfile and push it" }}
{{- end }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) }}
  {{- fail (printf "choose another release name, or set fullnameOverride: %s must be a DNS label of at most 40 characters" $name) }}
{{- end }}
{{- $present := 0 }}
{{- range $ordinal, $id := .Values.nodes }}
  {{- if le (int $id) $initial }}{{ $present = add1 $present }}{{ end }}
  {{- if and (le (int $id) $initial) (ne (int $id) (add1 $ordinal)) }}
    {{- fail (printf "nodes: the initial node %d must stay at position %d" (int $id) (int $id)) }}
  {{- end }}
{{- end }}
{{- if and .Release.IsInstall .Values.nodes (lt $present $initial) }}
  {{- if not (lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "data-%s-0" $name)) }}
    {{- fail "nodes lacks some of 1 to initialNodes, so the cluster would never form" }}
  {{- end }}
{{- end }}
{{- range $key, $text := dict "config" .Values.config "webhook.config" (include "quorate.webhookConfig" .) }}
  {{- with tpl `{{ get (fromToml .text) "Error" }}` (dict "text" $text) }}{{ fail (printf "%s: %s" $key .) }}{{ end }}
{{- end }}
{{- if and .Values.tls.issuerRef (not .Values.tls.issuerRef.name) }}
  {{- fail "set tls.issuerRef.name" }}
{{- end }}
{{- if and .Values.tls.existingSecret (include "quorate.secretPrefix" .) }}
  {{- fail "tls.existingSecret excludes tls.issuerRef and tls.secretPrefix" }}
{{- end }}
{{- if and .Values.tls.caSecret (not (include "quorate.secretPrefix" .)) }}
  {{- fail "tls.caSecret needs tls.issuerRef or tls.secretPrefix" }}
{{- end }}
{{- with .Values.tls.existingSecret }}
  {{- $data := (lookup "v1" "Secret" $.Release.Namespace .).data | default dict }}
  {{- if and (hasKey $data "tls.crt") (not (hasKey $data "ca.pem")) }}
    {{- fail "tls.existingSecret has one certificate, and each node needs its own: set tls.issuerRef or tls.secretPrefix" }}
  {{- end }}
{{- end }}
{{- if ne (empty .Values.auth.existingSecret) (empty .Values.auth.adminTokenHash) }}
  {{- fail "set both auth.existingSecret and auth.adminTokenHash, or neither" }}
{{- end }}
{{- if and .Values.backup.enabled (not (or .Values.backup.destination .Values.backup.storage.enabled)) }}
  {{- fail "backups need backup.destination or backup.storage.enabled" }}
{{- end }}
{{- with (.Values.oidc).provider }}
  {{- if not (and .issuer .audience) }}{{ fail "oidc.provider needs issuer and audience" }}{{ end }}
{{- end }}
{{- if and (.Values.oidc).existingSecret (not ((.Values.oidc).provider).client_id) }}
  {{- fail "oidc.existingSecret needs oidc.provider.client_id" }}
{{- end }}
{{- if and $webhook.enabled (not $webhook.cluster) }}
  {{- fail "set webhook.cluster to a name that no other Kubernetes cluster of this ledger has" }}
{{- end }}
{{- range $key, $_ := include "quorate.selector" (list $ "node") | fromYaml }}
  {{- if hasKey ($.Values.podLabels | default dict) $key }}{{ fail (printf "podLabels: the chart selects its pods by %s" $key) }}{{ end }}
{{- end }}
{{- if and $webhook.enabled (.Values.networkPolicy).enabled (not (.Values.networkPolicy).apiServer) }}
  {{- fail "set networkPolicy.apiServer, or the API server cannot reach the webhook" }}
{{- end }}
{{- if ne (empty $webhook.existingSecret) (empty $webhook.ca) }}
  {{- fail "set both webhook.existingSecret and webhook.ca, or neither" }}
{{- end }}
{{- if and .Values.nodes (or $webhook.ledger.endpoints $webhook.ledger.secret) }}
  {{- fail "webhook.ledger names another ledger: set nodes to []" }}
{{- end }}
{{- if not (or .Values.nodes (and $webhook.enabled $webhook.ledger.endpoints $webhook.ledger.secret)) }}
  {{- fail "without nodes, set webhook.enabled, webhook.ledger.endpoints and webhook.ledger.secret" }}
{{- end }}
{{- with (lookup "v1" "ConfigMap" .Release.Namespace $name).metadata }}
  {{- range $key, $value := dig "annotations" "quorate.io/fixed" "{}" . | fromJson }}
    {{- if ne (toString $value) (toString (get $.Values $key)) }}
      {{- fail (printf "%s is fixed after the first install: it must stay %v" $key $value) }}
    {{- end }}
  {{- end }}
{{- end }}
