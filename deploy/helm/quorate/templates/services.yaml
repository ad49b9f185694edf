{{- if .Values.nodes }}
{{- $name := include "quorate.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "quorate.selector" (list $ "node") | nindent 4 }}
  ports:
    - {name: grpc, port: 7101, targetPort: grpc, appProtocol: tls}
    - {name: https, port: 7301, targetPort: https}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-members
  {{- include "quorate.metadata" (list $ "node") | nindent 2 }}
    quorate.io/members: "true"
spec:
  clusterIP: None
  # Nodes are ready only after they have found each other.
  publishNotReadyAddresses: true
  selector: {{- include "quorate.selector" (list $ "node") | nindent 4 }}
  ports:
    - {name: grpc, port: 7101, targetPort: grpc, appProtocol: tls}
    - {name: peer, port: 7201, targetPort: peer}
    - {name: https, port: 7301, targetPort: https}
{{- end }}
