# Suspends the Jobs that queue. Fill it in as webhook.yaml explains. See docs/integrations/kubernetes-jobs.md.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quorate
webhooks:
  - name: queue.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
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
        - {key: quorate.io/queue, operator: Exists}
    rules:
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [jobs]
        scope: Namespaced
  # Labels the new Jobs of a queued namespace, and removes the queue's labels from a copy of a queued Job.
  - name: new-job.queue.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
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
    objectSelector:
      matchExpressions:
        - {key: quorate.io/queue, operator: DoesNotExist}
    rules:
      - apiGroups: [batch]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [jobs]
        scope: Namespaced
