{{- define "quorate.nodeContainer" -}}
{{ include "quorate.container" . }}
resources: {{ toJson .Values.resources }}
env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  - {name: QUORATE_CONFIG, value: /etc/quorate/config/$(POD_NAME).toml}
  # For `kubectl exec`.
  - {name: QUORATE_ENDPOINTS, value: "localhost:7101"}
  - {name: QUORATE_CA_CERT, value: /etc/quorate/tls/ca.pem}
{{- with .Values.envFrom }}
envFrom: {{ toJson . }}
{{- end }}
volumeMounts:
  - {name: config, mountPath: /etc/quorate/config, readOnly: true}
  - {name: tls, mountPath: /etc/quorate/tls, readOnly: true}
  - {name: data, mountPath: /var/lib/quorate}
  {{- if .Values.backup.storage.enabled }}
  - {name: backups, mountPath: /var/backups/quorate}
  {{- end }}
  {{- include "quorate.oidcMounts" . | indent 2 }}
  {{- range .Values.volumeMounts }}
  - {{ toJson . }}
  {{- end }}
{{- end }}

{{/* Takes (list VALUES DEFAULT_SIZE). */}}
{{- define "quorate.claim" -}}
accessModes: [ReadWriteOnce]
resources: {requests: {storage: {{ (first .).size | default (last .) | quote }}}}
{{- with (first .).className }}
storageClassName: {{ quote . }}
{{- end }}
{{- end }}

{{- if .Values.nodes }}
{{- $name := include "quorate.name" . }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
  annotations: {{ toJson .Values.serviceAccountAnnotations }}
automountServiceAccountToken: false
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "node") | nindent 6 }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
spec:
  serviceName: {{ $name }}-members
  replicas: {{ len .Values.nodes }}
  # No pod is ready without a quorum. Updates still go one pod at a time.
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "quorate.selector" (list $ "node") | nindent 6 }}
  template:
    metadata:
      labels: {{- include "quorate.podLabels" (list $ "node") | nindent 8 }}
      annotations:
        checksum/config: {{ print (include "quorate.sharedConfig" .) .Values.config .Values.tls.hosts .Values.clusterDomain | sha256sum }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      {{- include "quorate.pod" . | nindent 6 }}
      serviceAccountName: {{ $name }}
      terminationGracePeriodSeconds: 60
      affinity: {{ .Values.affinity | default (include "quorate.antiAffinity" (list $ "node") | fromYaml) | toJson }}
      {{- include "quorate.spread" (list $ .Values.topologySpreadConstraints "node") | nindent 6 }}
      {{- with .Values.restoreFrom }}
      initContainers:
        - name: restore
          {{- include "quorate.nodeContainer" $ | nindent 10 }}
          command:
            - sh
            - -c
            - |
              grep -qF '[[members]]' "$QUORATE_CONFIG" || exit 0
              ls -A /var/lib/quorate/data 2>/dev/null | grep -q . || exec quorate backup restore "$@" --config "$QUORATE_CONFIG"
          args: {{ concat (list "restore" .) (ternary $.Values.restoreArgs (list "--roll-forward") (hasKey $.Values "restoreArgs")) | toJson }}
      {{- end }}
      containers:
        - name: node
          {{- include "quorate.nodeContainer" . | nindent 10 }}
          command: [quorate, start]
          ports:
            - {name: grpc, containerPort: 7101}
            - {name: peer, containerPort: 7201}
            - {name: https, containerPort: 7301}
          # 30 minutes to open the data and replay the log.
          startupProbe:
            httpGet: {scheme: HTTPS, port: https, path: /health}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 360
          # It needs no quorum: a restart would not bring one back.
          livenessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /health}
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {scheme: HTTPS, port: https, path: /ready}
            periodSeconds: 3
            timeoutSeconds: 3
      volumes:
        - name: config
          configMap: {name: {{ $name }}}
        - name: tls
          {{- with $prefix := include "quorate.secretPrefix" . }}
          projected:
            sources:
              - secret:
                  name: {{ include "quorate.tlsSecret" $ | quote }}
                  items: [{key: ca.crt, path: ca.pem}]
              {{- /* With spares, so that adding a node restarts no pod. */}}
              {{- range until (max 9 (len $.Values.nodes) | int) }}
              - secret:
                  name: "{{ $prefix }}{{ . }}"
                  optional: true
                  items: [{key: tls.crt, path: pod{{ . }}.pem}, {key: tls.key, path: pod{{ . }}.key}]
              {{- end }}
          {{- else }}
          secret: {secretName: {{ include "quorate.tlsSecret" . | quote }}}
          {{- end }}
        {{- range .Values.volumes }}
        - {{ toJson . }}
        {{- end }}
        {{- include "quorate.oidcVolumes" . | indent 8 }}
  {{- /* Claim templates are immutable, so installed sizes win over the defaults. */}}
  {{- $sizes := dict "data" "100Gi" "backups" "250Gi" }}
  {{- range ((lookup "apps/v1" "StatefulSet" .Release.Namespace $name).spec).volumeClaimTemplates }}
  {{- $_ := set $sizes .metadata.name .spec.resources.requests.storage }}
  {{- end }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- include "quorate.claim" (list .Values.storage $sizes.data) | nindent 8 }}
    {{- if .Values.backup.storage.enabled }}
    - metadata: {name: backups}
      spec: {{- include "quorate.claim" (list .Values.backup.storage $sizes.backups) | nindent 8 }}
    {{- end }}
{{- end }}
