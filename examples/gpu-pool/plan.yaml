# Three teams share 32 H100s and 32 A100s. A job counts under its type and under the total, concurrent_gpus.
resources:
  - {name: h100_gpus, unit: GPU, kind: capacity}
  - {name: a100_gpus, unit: GPU, kind: capacity}
scopes:
  - path: pool
    quotas:
      # For real jobs, add `min_run: 30m` to both types. Without it, you need not wait to see a reclaim.
      - {resource: h100_gpus, policy: {limit: 32, notice: 5m}}
      - {resource: a100_gpus, policy: {limit: 32, notice: 5m}}
      - {resource: concurrent_gpus, policy: {limit: 64}}
      - {resource: vcpus, policy: {limit: 1024}}
  - path: pool/vision
    quotas:
      - {resource: h100_gpus, policy: {limit: inherit, guarantee: 16, weight: 2}}
      - {resource: a100_gpus, policy: {limit: inherit, guarantee: 16, weight: 2}}
      - {resource: concurrent_gpus, policy: {limit: inherit, shared_priority: true}}
      - {resource: gpu_hours, policy: {limit: 20000, period: month}}
  - path: pool/speech
    quotas:
      - {resource: h100_gpus, policy: {limit: inherit, guarantee: 8}}
      - {resource: a100_gpus, policy: {limit: inherit, guarantee: 8}}
      - {resource: concurrent_gpus, policy: {limit: inherit, shared_priority: true}}
      - {resource: gpu_hours, policy: {limit: 10000, period: month}}
  - path: pool/serving
    quotas:
      - {resource: h100_gpus, policy: {limit: inherit, guarantee: 8, lend: 4}}
      - {resource: a100_gpus, policy: {limit: inherit, guarantee: 8, lend: 4}}
      - {resource: gpu_hours, policy: {limit: 12000, period: month}}
templates:
  - {name: researcher, quotas: [{resource: concurrent_gpus, policy: {limit: 32}}]}
rules:
  - {scope: pool/vision, name: researchers, pattern: "*", template: researcher, auto_create: 1000}
  - {scope: pool/speech, name: researchers, pattern: "*", template: researcher, auto_create: 1000}
prices:
  - {resource: concurrent_gpus, scope: pool, amount: 1, per_hour: true, into: gpu_hours}
  - {resource: gpu_hours, scope: pool, amount: 1.50}
