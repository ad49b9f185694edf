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
  # For the GPU type of a pod that selects none, and for --follow-nodes.
  - apiGroups: [""]
    resources: [nodes]
    verbs: [get, list, watch]
  # A queued Job has the priority of its class. Preemptible pods get the class quorate-preemptible, if it exists.
  - apiGroups: [scheduling.k8s.io]
    resources: [priorityclasses]
    verbs: [get, list]
  # A workload without requests is refused, unless a LimitRange may add them.
  - {apiGroups: [""], resources: [limitranges], verbs: [list]}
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
  # Tells the author of a workload what its pods would meet.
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
{{- if $webhook.submitters }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
{{ include "quorate.registration" (list $ "kube-submitters") }}
webhooks:
  {{- include "quorate.webhook" (list $ "submitter.quorate.io" "/stamp") }}
    sideEffects: None
    reinvocationPolicy: IfNeeded
    # A workload can be scaled or deleted while the webhook is down.
    matchConditions:
      - name: new-template
        expression: >-
          request.operation == 'CREATE' || (has(object.spec.jobTemplate)
          ? object.spec.jobTemplate != oldObject.spec.jobTemplate : object.spec.template != oldObject.spec.template)
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
      - apiGroups: ["", apps, batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [jobs, cronjobs, deployments, replicasets, statefulsets, daemonsets, replicationcontrollers]
        scope: Namespaced
{{- end }}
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
