# For a cluster with GPU types: pins a plain pod to one that has room. Fill it in as in webhook.yaml.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quorate-gpu-types
webhooks:
  - name: gpu-types.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    # No limit depends on it.
    failurePolicy: Ignore
    reinvocationPolicy: IfNeeded
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        # With --webhook-secret-file, every path begins with the secret: /SECRET/place
        path: /place
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE]
        resources: [pods]
        scope: Namespaced
