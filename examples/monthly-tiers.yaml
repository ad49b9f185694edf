# The shipped tiers with a monthly `cost_usd` and no GPUs below `startup`, for a ledger formed before cluster version 15:
# `quorate apply -f examples/monthly-tiers.yaml`, then `quorate template apply SCOPE TIER`.
# A new ledger has them already.
templates:
  - name: free
    description: 'To try it: one small project'
    quotas:
      - {resource: vcpus, policy: {limit: 2, burst: 4, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 4, burst: 6, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 10}}
      - {resource: instances, policy: {limit: 3}}
      - {resource: concurrent_gpus, policy: {limit: 0}}
      - {resource: cost_usd, policy: {limit: 0, period: month}}
  - name: developer
    description: 'One developer at work'
    quotas:
      - {resource: vcpus, policy: {limit: 8, burst: 12, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 16, burst: 24, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 100}}
      - {resource: instances, policy: {limit: 10}}
      - {resource: concurrent_gpus, policy: {limit: 0}}
      - {resource: cost_usd, policy: {limit: 29.99, period: month}}
  - name: startup
    description: 'A small team in production'
    quotas:
      - {resource: vcpus, policy: {limit: 32, burst: 48, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 64, burst: 96, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 500}}
      - {resource: instances, policy: {limit: 25}}
      - {resource: concurrent_gpus, policy: {limit: 2}}
      - {resource: cost_usd, policy: {limit: 99.99, period: month}}
  - name: growth
    description: 'Several teams in production'
    quotas:
      - {resource: vcpus, policy: {limit: 128, burst: 192, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 256, burst: 384, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 2048}}
      - {resource: instances, policy: {limit: 100}}
      - {resource: concurrent_gpus, policy: {limit: 8}}
      - {resource: load_balancers, policy: {limit: 10}}
      - {resource: cost_usd, policy: {limit: 299.99, period: month}}
  - name: enterprise
    description: 'An organization: its figures are soft, the ceiling is above them'
    quotas:
      - {resource: vcpus, policy: {limit: 1500, soft: 1000}}
      - {resource: memory_gb, policy: {limit: 1536, soft: 1024}}
      - {resource: storage_gb, policy: {limit: 10240, soft: 10240}}
      - {resource: instances, policy: {limit: 500, soft: 500}}
      - {resource: concurrent_gpus, policy: {limit: inherit}}
      - {resource: cost_usd, policy: {limit: 999.99, soft: 999.99, period: month}}
