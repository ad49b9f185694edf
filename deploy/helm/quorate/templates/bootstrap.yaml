{{- if .Values.nodes }}
{{- $name := include "quorate.name" . }}
{{- $tokens := include "quorate.tokenSecret" . | quote }}
{{- /* A Job cannot be changed, so each revision has its own. Under `helm template` the revision stays 1. */}}
{{- $suffix := list .Release.Revision .Chart.Version (.Files.Get "files/bootstrap.sh") (omit .Values "generated") | toJson | sha256sum | trunc 8 }}
{{- $join := list }}
{{- $endpoints := list }}
{{- range $ordinal, $id := .Values.nodes }}
  {{- $host := include "quorate.host" (list $ $ordinal) }}
  {{- if gt (int $id) (int $.Values.initialNodes) }}
    {{- $join = append $join (printf "%d,%s:7101,%s:7201" (int $id) $host $host) }}
  {{- else }}
    {{- $endpoints = append $endpoints (print $host ":7101") }}
  {{- end }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-bootstrap
  {{- include "quorate.metadata" (list $ "bootstrap") | nindent 2 }}
data:
  bootstrap.sh: | {{- .Files.Get "files/bootstrap.sh" | nindent 4 }}
---
# Not a hook: `helm install --wait` runs those once the pods are ready, and they wait for this.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bootstrap-{{ $suffix }}
  {{- include "quorate.metadata" (list $ "bootstrap") | nindent 2 }}
spec:
  template:
    metadata:
      labels: {{- include "quorate.podLabels" (list $ "bootstrap") | nindent 8 }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      automountServiceAccountToken: false
      restartPolicy: Never
      terminationGracePeriodSeconds: 1
      containers:
        - name: bootstrap
          {{- include "quorate.container" . | nindent 10 }}
          resources: {{ toJson .Values.bootstrap.resources }}
          command: [bash, /etc/quorate/script/bootstrap.sh]
          env:
            - {name: FORM, value: {{ ternary "" (join "," $endpoints) (not (empty .Values.restoreFrom)) | quote }}}
            - {name: JOIN, value: {{ join " " $join | quote }}}
            # The Service has only ready nodes, and so none that has yet to join.
            - {name: API, value: "https://{{ $name }}.{{ .Release.Namespace }}.svc:7301/api/v1"}
            - {name: QUORATE_ENDPOINTS, value: "{{ $name }}.{{ .Release.Namespace }}.svc:7101"}
            - {name: QUORATE_CA_CERT, value: /etc/quorate/ca/ca.pem}
            - {name: QUORATE_ACTOR, value: helm}
            - name: QUORATE_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $tokens }}, key: admin}}
            - name: METRICS_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $tokens }}, key: metrics}}
            # Webhooks of other clusters use it too, but an existing Secret may lack it.
            - name: KUBE_TOKEN
              valueFrom: {secretKeyRef: {name: {{ $tokens }}, key: kube, optional: {{ not .Values.webhook.enabled }}}}
          volumeMounts:
            - {name: script, mountPath: /etc/quorate/script, readOnly: true}
            - {name: ca, mountPath: /etc/quorate/ca, readOnly: true}
      volumes:
        - name: script
          configMap: {name: {{ $name }}-bootstrap}
        - name: ca
          secret:
            secretName: {{ include "quorate.tlsSecret" . | quote }}
            items: [{key: {{ include "quorate.caKey" . }}, path: ca.pem}]
{{- end }}
