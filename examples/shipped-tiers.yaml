# The shipped tiers of a new ledger, for an older one: `quorate apply -f examples/shipped-tiers.yaml`.
# Assignment rules then update their scopes. On any other scope, run `quorate template apply SCOPE TIER` and
# `quorate quota delete SCOPE cost_usd`.
templates:
  - name: free
    description: 'To try it: one small project, $0 a month'
    quotas:
      - {resource: vcpus, policy: {limit: 2, burst: 4, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 4, burst: 6, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 10}}
      - {resource: instances, policy: {limit: 3}}
      - {resource: concurrent_gpus, policy: {limit: 0}}
  - name: developer
    description: 'One developer at work, $29.99 a month'
    quotas:
      - {resource: vcpus, policy: {limit: 8, burst: 12, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 16, burst: 24, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 100}}
      - {resource: instances, policy: {limit: 10}}
      - {resource: concurrent_gpus, policy: {limit: 0}}
  - name: startup
    description: 'A small team in production, $99.99 a month'
    quotas:
      - {resource: vcpus, policy: {limit: 32, burst: 48, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 64, burst: 96, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 500}}
      - {resource: instances, policy: {limit: 25}}
      - {resource: concurrent_gpus, policy: {limit: 2}}
  - name: growth
    description: 'Several teams in production, $299.99 a month'
    quotas:
      - {resource: vcpus, policy: {limit: 128, burst: 192, max_burst: 1h}}
      - {resource: memory_gb, policy: {limit: 256, burst: 384, max_burst: 1h}}
      - {resource: storage_gb, policy: {limit: 2048}}
      - {resource: instances, policy: {limit: 100}}
      - {resource: concurrent_gpus, policy: {limit: 8}}
      - {resource: load_balancers, policy: {limit: 10}}
  - name: enterprise
    description: 'An organization: its figures are soft, the ceiling is above them, $999.99 a month'
    quotas:
      - {resource: vcpus, policy: {limit: 1500, soft: 1000}}
      - {resource: memory_gb, policy: {limit: 1536, soft: 1024}}
      - {resource: storage_gb, policy: {limit: 10240, soft: 10240}}
      - {resource: instances, policy: {limit: 500, soft: 500}}
      - {resource: concurrent_gpus, policy: {limit: inherit}}
