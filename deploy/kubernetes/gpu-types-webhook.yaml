# For a cluster with GPU types: selects a type with capacity for a plain pod. Fill it in as webhook.yaml explains.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quorate-gpu-types
webhooks:
  - name: gpu-types.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    # Limits are enforced even without this webhook.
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
