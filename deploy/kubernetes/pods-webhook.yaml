# Gates the pods that opt in to the queue. Fill it in as webhook.yaml explains.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quorate-pods
# All selectors of a webhook must match, so the pod's label and the namespace's label need one each.
webhooks:
  - name: pod.queue.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        # With --webhook-secret-file, every path begins with the secret: /SECRET/mutate
        path: /mutate
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
    objectSelector:
      matchExpressions:
        - {key: quorate.io/queue, operator: In, values: ["true"]}
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
  - name: namespace.queue.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        path: /mutate
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
        - {key: quorate.io/queue, operator: In, values: ["true"]}
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
  # Only warns: the warnings of a pod go to its controller, and not to its author.
  - name: owner.queue.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        path: /mutate
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
    rules:
      - apiGroups: [apps, batch, jobset.x-k8s.io, ray.io, kubeflow.org]
        apiVersions: ["*"]
        operations: [CREATE]
        resources:
          [deployments, statefulsets, daemonsets, jobs, cronjobs, jobsets, rayjobs, rayclusters, pytorchjobs, mpijobs]
        scope: Namespaced
