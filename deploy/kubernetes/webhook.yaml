apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: quorate
webhooks:
  - name: quota.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    # Ignore, with --fail open.
    failurePolicy: Fail
    timeoutSeconds: 10
    clientConfig:
      # Outside the cluster, in place of the service: url: https://HOST:8443/SECRET/validate
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        # With --webhook-secret-file, every path begins with the secret: /SECRET/validate
        path: /validate
      # The CA of --webhook-cert: base64 -w0 ca.crt
      caBundle: ""
    # The webhook and what it depends on must be able to start while it is down.
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
    rules:
      - apiGroups: [""]
        apiVersions: [v1]
        operations: [CREATE, UPDATE]
        resources: [pods, pods/resize, persistentvolumeclaims, services]
        scope: Namespaced
  # Tells the author of a workload what its pods would meet. Fill it in as the first, with its own path.
  - name: owner.quota.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Ignore
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        path: /warn
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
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
