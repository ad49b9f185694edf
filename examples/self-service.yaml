# Customers that need no operator: `quorate apply -f examples/self-service.yaml`.
#
#   quorate reserve cloud/ada:vcpus=1                 # makes cloud/ada, on the trial tier
#   quorate scope update cloud/ada --label tier=pro   # moves it to the paid one
#   quorate rule explain cloud/ada
templates:
  - name: cloud_trial
    description: To try it out
    quotas:
      - {resource: vcpus, policy: {limit: 2}}
      - {resource: memory_gb, policy: {limit: 4}}
  - name: cloud_pro
    description: Grows with its use
    quotas:
      - resource: vcpus
        policy:
          limit: 16
          # 8 more after ten minutes at 75 % or above.
          autoscale: {min: 16, max: 64, up_percent: 75, for: 10m, step: 8}
      - resource: memory_gb
        policy:
          limit: 64
          autoscale: 64..256

scopes:
  - path: cloud
    kind: organization
    quotas:
      - {resource: vcpus, policy: {limit: 1024}}
      - {resource: memory_gb, policy: {limit: 4096}}

rules:
  # The same as `quorate scope update cloud --default-template cloud_trial --auto-create 5000`.
  - scope: cloud
    name: default
    pattern: "*"
    template: cloud_trial
    auto_create: 5000
  - scope: cloud
    name: paying
    pattern: "*"
    selector: tier in (pro,team)
    priority: 10
    template: cloud_pro
