{{/* The values under `oidc`, which a release that is upgraded with --reuse-values may lack. */}}

{{- define "quorate.oidcConfig" }}
{{- range $key, $value := (.Values.oidc).provider }}
oidc.{{ quote $key }} = {{ toJson $value }}
{{- end }}
{{- if (.Values.oidc).existingSecret }}
oidc.client_secret_file = "/etc/quorate/oidc/client-secret"
{{- end }}
{{- $accounts := (.Values.oidc).serviceAccounts }}
{{- if ($accounts).issuer }}
{{- $section := print "oidc_issuers." $accounts.name }}
{{ $section }}.issuer = {{ quote $accounts.issuer }}
{{ $section }}.audience = {{ quote $accounts.audience }}
{{ $section }}.groups_claim = "kubernetes.io.namespace"
{{- /* The issuer of a managed cluster is another host, which must not get the pod's token. */}}
{{ $section }}.jwks_uri = "https://kubernetes.default.svc:443/openid/v1/jwks"
{{ $section }}.discovery_token_file = "/etc/quorate/kubernetes/token"
{{ $section }}.ca = "/etc/quorate/kubernetes/ca.crt"
{{- end }}
{{- end }}

{{- define "quorate.oidcMounts" }}
{{- if (.Values.oidc).existingSecret }}
- {name: oidc-client, mountPath: /etc/quorate/oidc, readOnly: true}
{{- end }}
{{- if ((.Values.oidc).serviceAccounts).issuer }}
- {name: oidc-kubernetes, mountPath: /etc/quorate/kubernetes, readOnly: true}
{{- end }}
{{- end }}

{{- define "quorate.oidcVolumes" }}
{{- with (.Values.oidc).existingSecret }}
- name: oidc-client
  secret: {secretName: {{ quote . }}}
{{- end }}
{{- if ((.Values.oidc).serviceAccounts).issuer }}
- name: oidc-kubernetes
  projected:
    sources:
      - serviceAccountToken: {path: token}
      - configMap: {name: kube-root-ca.crt}
{{- end }}
{{- end }}
