resources:
  - {name: gpus, unit: GPU, kind: capacity}
  - {name: input_tokens, unit: token, kind: budget}
  - {name: output_tokens, unit: token, kind: budget}
templates:
  - name: demo-free
    description: A small monthly budget with a daily cap
    quotas:
      - {resource: cost_usd, policy: {limit: 150, period: month, caps: [4/day]}}
      - {resource: output_tokens, policy: {limit: unlimited, rate: 100000/1h}}
  - name: demo-pro
    description: An application in production
    quotas:
      - {resource: cost_usd, policy: {limit: 1500, period: month, caps: [60/day]}}
      - &rate {resource: output_tokens, policy: {limit: unlimited, rate: 1000000/1h}}
  - name: demo-prepaid
    description: Pays with credits
    quotas:
      - {resource: cost_usd, policy: {limit: 0}}
      - *rate
scopes:
  - path: demo-gpus
    kind: pool
    labels: {simulated: "true"}
    quotas:
      - {resource: gpus, policy: {limit: 64, notice: 5m}}
      - {resource: cost_usd, policy: {limit: 110000, period: month}}
  - path: demo-gpus/vision
    kind: team
    quotas:
      - {resource: gpus, policy: {limit: 56, guarantee: 28, weight: 2}}
      - {resource: cost_usd, policy: {limit: 65000, period: month}}
  - path: demo-gpus/speech
    kind: team
    quotas:
      - {resource: gpus, policy: {limit: 32, guarantee: 16}}
      - {resource: cost_usd, policy: {limit: 35000, period: month}}
  - path: demo-gpus/serving
    kind: team
    quotas:
      - {resource: gpus, policy: {limit: 24, guarantee: 16, lend: 8}}
      - {resource: cost_usd, policy: {limit: 30000, period: month}}
  - path: demo-gpus/notebooks
    kind: team
    quotas:
      - {resource: gpus, policy: {limit: 24, guarantee: 4}}
      - {resource: cost_usd, policy: {limit: 20000, period: month}}
  - path: demo-llm
    kind: gateway
    labels: {simulated: "true"}
    quotas:
      - {resource: cost_usd, policy: {limit: 5000, period: month}}
      - {resource: input_tokens, policy: {limit: unlimited}}
      - {resource: output_tokens, policy: {limit: unlimited}}
  - {path: demo-llm/support-bot, kind: app, labels: {tier: pro}}
  - {path: demo-llm/code-review, kind: app, labels: {tier: pro}}
  - {path: demo-llm/search, kind: app, labels: {tier: pro}}
  - {path: demo-llm/partner-api, kind: app, labels: {tier: prepaid}}
  - {path: demo-llm/translator, kind: app}
  - {path: demo-llm/hackathon, kind: app}
prices:
  - {scope: demo-gpus, resource: gpus, amount: 2.40, per_hour: true}
  - {scope: demo-llm, resource: input_tokens, amount: 2.50, per_million: true, labels: {model: large}}
  - {scope: demo-llm, resource: output_tokens, amount: 10, per_million: true, labels: {model: large}}
  - {scope: demo-llm, resource: input_tokens, amount: 0.15, per_million: true, labels: {model: small}}
  - {scope: demo-llm, resource: output_tokens, amount: 0.60, per_million: true, labels: {model: small}}
rules:
  - {scope: demo-llm, name: default, pattern: "*", template: demo-free, auto_create: 11000}
  - {scope: demo-llm, name: pro, selector: tier=pro, template: demo-pro}
  - {scope: demo-llm, name: prepaid, selector: tier=prepaid, template: demo-prepaid}
