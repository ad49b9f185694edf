resources:
  - {name: input_tokens, unit: token, kind: budget}
  - {name: output_tokens, unit: token, kind: budget}
  - {name: cached_tokens, unit: token, kind: budget}
  - {name: tokens, unit: token, kind: budget}
prices:
  - {resource: input_tokens, amount: required}
  - {resource: output_tokens, amount: required}
  - {resource: cached_tokens, amount: required}
templates:
  - name: llm_monthly
    quotas:
      - resource: cost_usd
        policy: {limit: 300, period: month, caps: [20/day], label_caps: ["5/month,model_group=large"]}
      - &rate {resource: output_tokens, policy: {limit: unlimited, rate: 2000000/1m, rate_refund: true}}
  - name: llm_prepaid
    quotas:
      - {resource: cost_usd, policy: {limit: 0}}
      - *rate
scopes:
  - path: llm
    quotas:
      - {resource: input_tokens, policy: {limit: unlimited}}
      - {resource: output_tokens, policy: {limit: unlimited}}
      - {resource: cached_tokens, policy: {limit: unlimited}}
rules:
  - {scope: llm, name: default, pattern: "*", template: llm_monthly, auto_create: 1000000}
  - {scope: llm, name: prepaid, pattern: "*", selector: tier=prepaid, template: llm_prepaid}
