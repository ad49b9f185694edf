# A plan for `quorate apply`: a limit for each address and each key. See docs/integrations/envoy.md.
templates:
  - name: per_address
    quotas:
      - {resource: api_calls, policy: {limit: unlimited, rate: 60/1m, count_denials: true}}
  - name: per_key
    quotas:
      - {resource: api_calls, policy: {limit: 10000, period: day, rate: 600/1m, count_denials: true}}

# A request with an address and a key counts twice at api.
scopes:
  - path: api
  - path: api/addresses
  - path: api/keys

rules:
  - {scope: api/addresses, name: default, pattern: "*", template: per_address, auto_create: 100000}
  - {scope: api/keys, name: default, pattern: "*", template: per_key, auto_create: 100000}
