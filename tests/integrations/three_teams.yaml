# The pool of the random test: three teams share 64 GPUs and 512 CPUs.
scopes:
  - path: pool
    quotas:
      - {resource: concurrent_gpus, policy: {limit: 64, notice: 5m}}
      - {resource: vcpus, policy: {limit: 512, notice: 5m}}
      - {resource: cost_usd, policy: {limit: 100000, period: month}}
  - path: pool/vision
    quotas:
      - {resource: concurrent_gpus, policy: {limit: inherit, guarantee: 32, weight: 2}}
      - {resource: vcpus, policy: {limit: inherit, guarantee: 256, weight: 2}}
      - {resource: cost_usd, policy: {limit: 50000, period: month}}
  - path: pool/speech
    quotas:
      - {resource: concurrent_gpus, policy: {limit: inherit, guarantee: 16}}
      - {resource: vcpus, policy: {limit: inherit, guarantee: 128}}
      - {resource: cost_usd, policy: {limit: 25000, period: month}}
  - path: pool/serving
    quotas:
      - {resource: concurrent_gpus, policy: {limit: 24, guarantee: 16, lend: 8}}
      - {resource: vcpus, policy: {limit: 192, guarantee: 128, lend: 64}}
      - {resource: cost_usd, policy: {limit: 25000, period: month}}
prices:
  - {resource: concurrent_gpus, scope: pool, amount: 1.50, per_hour: true}
  - {resource: vcpus, scope: pool, amount: 0.03, per_hour: true}
