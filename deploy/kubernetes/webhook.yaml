# Refuses objects that exceed a quota. See docs/integrations/kubernetes.md.
#
# Fill in the clientConfig of every webhook, here and in the other *-webhook.yaml files:
#
# - caBundle: the CA of --webhook-cert, from `base64 -w0 ca.crt`.
# - path: with --webhook-secret-file, put the secret first, as in /SECRET/validate.
# - If `quorate kube` runs outside the cluster, replace `service` with `url: https://HOST:8443/SECRET/PATH`.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata:
  name: quorate
webhooks:
  - name: quota.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: NoneOnDryRun
    # With --fail open, use Ignore.
    failurePolicy: Fail
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        path: /validate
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
  # Checks a workload's pod template, because its author does not see the errors and warnings of its pods.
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
