{{- if .Values.webhook.enabled }}
{{- $name := print (include "quorate.name" .) "-kube" }}
{{- $clusterWide := print $name "." .Release.Namespace }}
{{- $webhook := .Values.webhook }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  {{- include "quorate.metadata" (list $ "webhook") | nindent 2 }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $clusterWide }}
rules:
  - apiGroups: [""]
    resources: [namespaces, pods, persistentvolumeclaims, services]
    verbs: [get, list, watch]
  # The room of a pod is kept while its owner wants another.
  - apiGroups: [apps]
    resources: [deployments, replicasets, statefulsets]
    verbs: [get]
  # A pod that selects no GPU type counts under that of its node, and is given a type that has a usable node.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list]
  # Preemptible pods get the class quorate-preemptible, if it exists.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    resourceNames: [quorate-preemptible]
    verbs: [get]
  {{- range $webhook.count }}
  - apiGroups: [{{ splitList "." . | rest | join "." | quote }}]
    resources: [{{ splitList "." . | first | quote }}]
    verbs: [get, list, watch]
  {{- end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $clusterWide }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $clusterWide }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
{{ include "quorate.registration" (list $ "kube") }}
webhooks:
  {{- include "quorate.webhook" (list $ "quota.quorate.io" "/validate") }}
    sideEffects: NoneOnDryRun
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, pods/resize, persistentvolumeclaims, services]
        scope: Namespaced
      {{- range $webhook.count }}
      - apiGroups: [{{ splitList "." . | rest | join "." | quote }}]
        apiVersions: ["*"]
        operations: [CREATE{{ if eq . "resourceclaims.resource.k8s.io" }}, UPDATE{{ end }}]
        resources: [{{ splitList "." . | first | quote }}]
        scope: Namespaced
      {{- end }}
  # Only warns the author of a workload of devices that no quota counts.
  {{- include "quorate.webhook" (list $ "owner.quota.quorate.io" "/warn") | replace "Policy: Fail" "Policy: Ignore" }}
    sideEffects: None
    rules:
      - apiGroups: [apps, batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [deployments, statefulsets, daemonsets, cronjobs]
        scope: Namespaced
      - apiGroups: [batch, jobset.x-k8s.io, ray.io, kubeflow.org]
        apiVersions: ["*"]
        operations: [CREATE]
        resources: [jobs, jobsets, rayjobs, rayclusters, pytorchjobs, mpijobs]
        scope: Namespaced
{{- if or $webhook.gpuTypes (contains "gpu_types" $webhook.config) }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
{{ include "quorate.registration" (list $ "kube-gpu-types") }}
webhooks:
  # Pins a plain pod to a GPU type that has room. No limit depends on it.
  {{- include "quorate.webhook" (list $ "gpu-types.quorate.io" "/place") | replace "Policy: Fail" "Policy: Ignore" }}
    sideEffects: None
    reinvocationPolicy: IfNeeded
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
{{- end }}
{{- end }}
