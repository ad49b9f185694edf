# For namespaces whose scope ends in {user} or {label:KEY}, which refuse new pods without this webhook. It writes the
# user's name into the annotation quorate.io/submitter of pods and pod templates, and overwrites a false one.
# Fill it in as webhook.yaml explains.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingWebhookConfiguration
metadata:
  name: quorate-submitters
webhooks:
  - name: submitter.quorate.io
    admissionReviewVersions: [v1]
    sideEffects: None
    failurePolicy: Fail
    timeoutSeconds: 10
    clientConfig:
      service:
        namespace: quorate
        name: quorate-kube
        port: 8443
        path: /stamp
      caBundle: ""
    namespaceSelector:
      matchExpressions:
        - key: kubernetes.io/metadata.name
          operator: NotIn
          values: [kube-system, quorate]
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
