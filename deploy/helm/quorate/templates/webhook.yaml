{{- define "quorate.webhookConfig" -}}
{{ .Values.webhook.config }}
{{- range $type, $labels := .Values.webhook.gpuTypes }}
[gpu_types.{{ toJson $type }}]
{{ toToml $labels }}
{{- end }}
{{- end }}

{{- define "quorate.webhookContainer" -}}
{{- $webhook := .Values.webhook -}}
{{ include "quorate.container" . }}
resources: {{ toJson $webhook.resources }}
env:
  - name: QUORATE_ENDPOINTS
    value: {{ join "," $webhook.ledger.endpoints | default (include "quorate.endpoints" .) | quote }}
  - {name: QUORATE_CA_CERT, value: /etc/quorate/ca/ca.pem}
  - name: QUORATE_TOKEN
    valueFrom:
      secretKeyRef:
        name: {{ $webhook.ledger.secret | default (include "quorate.tokenSecret" .) | quote }}
        key: kube
{{- end }}

{{- if .Values.webhook.enabled }}
{{- include "quorate.generate" . }}
{{- $name := print (include "quorate.name" .) "-kube" }}
{{- $webhook := .Values.webhook }}
{{- $config := include "quorate.webhookConfig" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
data:
  kube.toml: {{ toJson $config }}
  client-ca.pem: {{ toJson $webhook.clientCa }}
  {{- with include "quorate.webhookCa" . }}
  # For Prometheus.
  ca.pem: {{ toJson . }}
  {{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
spec:
  selector: {{- include "quorate.selector" (list $ "webhook") | nindent 4 }}
  ports:
    - {name: https, port: 8443, targetPort: https}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "webhook") | nindent 6 }}
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
spec:
  replicas: {{ $webhook.replicas }}
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "webhook") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.podLabels" (list $ "webhook") | nindent 8 }}
      annotations:
        checksum/config: {{ print $config (get .Values.generated.tokens "kube") $webhook.clientCa (get .Values.generated "pathSecret") | sha256sum }}
        {{- with $webhook.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      affinity: {{- include "quorate.antiAffinity" (list $ "webhook") | nindent 8 }}
      {{- include "quorate.spread" (list $ $webhook.topologySpreadConstraints "webhook") | nindent 6 }}
      initContainers:
        # `quorate kube` exits if its token is unknown, as it is until the bootstrap job has run.
        - name: wait-for-key
          {{- include "quorate.webhookContainer" . | nindent 10 }}
          command: [sh, -c, "until quorate auth whoami; do sleep 1; done"]
          volumeMounts:
            - {name: ca, mountPath: /etc/quorate/ca, readOnly: true}
      containers:
        - name: webhook
          {{- include "quorate.webhookContainer" . | nindent 10 }}
          command: [quorate, kube]
          args:
            - --cluster={{ $webhook.cluster }}
            - --listen={{ .Values.listenHost }}:8443
            - --webhook-cert=/etc/quorate/tls/tls.crt
            - --webhook-key=/etc/quorate/tls/tls.key
            {{- if $webhook.clientCa }}
            - --webhook-client-ca=/etc/quorate/config/client-ca.pem
            {{- else }}
            - --webhook-secret-file=/etc/quorate/path/secret
            {{- end }}
            - --config=/etc/quorate/config/kube.toml
            - --fail={{ $webhook.fail }}
            - --admission-ttl={{ $webhook.admissionTtl }}
            - --reconcile-every={{ $webhook.reconcileEvery }}
            {{- range $webhook.count }}
            - --count={{ . }}
            {{- end }}
            {{- with $webhook.missingRequests }}
            - --missing-requests={{ . }}
            {{- end }}
            {{- with $webhook.followNodes }}
            - {{ print "--follow-nodes=" . | quote }}
            {{- end }}
            {{- if $webhook.queueJobs }}
            - --queue-jobs={{ .Release.Namespace }}
            {{- end }}
            {{- with $webhook.readyTimeout }}
            - --ready-timeout={{ . }}
            {{- end }}
            {{- if $webhook.queuePods }}
            - --queue-pods={{ .Release.Namespace }}
            {{- end }}
          ports:
            - {name: https, containerPort: 8443}
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /healthz}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /readyz}
            periodSeconds: 3
            timeoutSeconds: 3
          # The API server goes on calling a terminating pod until it has seen the new endpoints.
          lifecycle:
            preStop: {exec: {command: [sleep, "5"]}}
          volumeMounts:
            - {name: config, mountPath: /etc/quorate/config, readOnly: true}
            - {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
            - {name: ca, mountPath: /etc/quorate/ca, readOnly: true}
            {{- if not $webhook.clientCa }}
            - {name: path, mountPath: /etc/quorate/path, readOnly: true}
            {{- end }}
      volumes:
        {{- if not $webhook.clientCa }}
        - name: path
          secret: {secretName: {{ $name }}-path}
        {{- end }}
        - name: config
          configMap: {name: {{ $name }}}
        - name: tls
          secret: {secretName: {{ include "quorate.webhookSecret" . | quote }}}
        - name: ca
          secret:
            secretName: {{ $webhook.ledger.secret | default (include "quorate.tlsSecret" .) | quote }}
            items: [{key: {{ include "quorate.caKey" . }}, path: ca.pem}]
{{- end }}
