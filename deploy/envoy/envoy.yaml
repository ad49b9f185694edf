# Envoy listens on port 10000, forwards to a backend on port 8080, and asks the three nodes of deploy/local. See
# docs/integrations/envoy.md. It trusts the header x-tenant, so in production have an authentication filter set it.
# At its start, Envoy warns that the filters sse_to_metadata and aws_eventstream_parser are work in progress.
static_resources:
  listeners:
    - name: api
      address:
        socket_address: {address: 127.0.0.1, port_value: 10000}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: api
                # Otherwise //llm/ or /x/../llm/ would miss the route that counts tokens.
                normalize_path: true
                merge_slashes: true
                path_with_escaped_slashes_action: REJECT_REQUEST
                # A request that reached no backend used no tokens.
                local_reply_config:
                  mappers:
                    - filter: {response_flag_filter: {flags: [UF, UH, UO]}}
                      headers_to_add: [{header: {key: x-tokens-used, value: "0"}}]
                route_config:
                  virtual_hosts:
                    - name: api
                      domains: ["*"]
                      routes:
                        # Gemini can stream a JSON array, which json_usage would hold back. The next route takes all
                        # other model calls. Change both routes alike.
                        - match: {safe_regex: {regex: "/llm/.*:streamGenerateContent"}}
                          route: &model_route {cluster: backend, timeout: 600s, idle_timeout: 600s}
                          metadata: &model_metadata
                            filter_metadata:
                              # The estimate is for a prompt that cannot be measured, and an answer without usage.
                              prompt: {estimate: "1000", before_admission: true}
                          # 64 MiB, for JSON responses too.
                          request_body_buffer_limit: &buffer_limit 67108864
                          typed_per_filter_config:
                            prompt: &enabled {"@type": type.googleapis.com/envoy.config.route.v3.FilterConfig, config: {}}
                            tokens: *enabled
                            sse_usage: *enabled
                            envoy.filters.http.ratelimit: &model_limits
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                # Before the request: one call and the tokens of its prompt, both or neither.
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: calls}
                                    - &tenant
                                      request_headers: {header_name: x-tenant, descriptor_key: tenant, skip_if_absent: true}
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: estimate}
                                    - *tenant
                                  # A free call has no estimate, so Envoy omits this descriptor.
                                  hits_addend: {format: "%DYNAMIC_METADATA(quorate:estimate)%"}
                                # Spends nothing, but refuses a free call too if no rule matches its tenant.
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: tokens}
                                    - *tenant
                                    - generic_key: {descriptor_key: estimate, descriptor_value: "0"}
                                # After the response: the count of tokens.lua corrects the estimate.
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: tokens}
                                    - *tenant
                                    - metadata:
                                        descriptor_key: estimate
                                        metadata_key: {key: quorate, path: [{key: estimate}]}
                                        default_value: "0"
                                  hits_addend: {format: "%DYNAMIC_METADATA(quorate:tokens)%"}
                                  apply_on_stream_done: true
                        - match: {prefix: /llm/}
                          route: *model_route
                          metadata: *model_metadata
                          request_body_buffer_limit: *buffer_limit
                          typed_per_filter_config:
                            prompt: *enabled
                            tokens: *enabled
                            json_usage: *enabled
                            sse_usage: *enabled
                            eventstream_usage: *enabled
                            envoy.filters.http.ratelimit: *model_limits
                        - match: {prefix: /}
                          route:
                            cluster: backend
                            rate_limits:
                              # With the fixed entry and skip_if_absent, a request without the header is limited too.
                              - actions:
                                  - generic_key: {descriptor_key: meter, descriptor_value: calls}
                                  - request_headers: {header_name: x-tenant, descriptor_key: tenant, skip_if_absent: true}
                http_filters:
                  - name: prompt
                    disabled: true
                    typed_config: &script
                      "@type": type.googleapis.com/envoy.extensions.filters.http.lua.v3.Lua
                      default_source_code: {filename: deploy/envoy/tokens.lua}
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: edge
                      # Longer than a leader election.
                      timeout: 3s
                      # With false, requests that get no decision are admitted uncounted.
                      failure_mode_deny: true
                      status_on_error: {code: ServiceUnavailable}
                      enable_x_ratelimit_headers: DRAFT_VERSION_03
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: {cluster_name: quorate}
                          initial_metadata:
                            - {key: quorate-actor, value: envoy}
                          # Only calls that reached no node: any other could be charged twice.
                          retry_policy:
                            retry_on: connect-failure,refused-stream
                            num_retries: 8
                            # Envoy also takes max_interval as the timeout of each try.
                            retry_back_off: {base_interval: 0.005s, max_interval: 3s}
                  # After the rate limit filter, so that only admitted requests are corrected. Responses pass the
                  # filters from the last to the first, so the script sees what the next three found.
                  - name: tokens
                    disabled: true
                    typed_config: *script
                  - name: json_usage
                    disabled: true
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.json_to_metadata.v3.JsonToMetadata
                      response_rules:
                        allow_content_types_regex: {regex: "(?i)application/json *(;.*)?"}
                        rules:
                          - &total
                            selectors: [{key: usage}, {key: total_tokens}]
                            on_present: {metadata_namespace: quorate, key: total, type: NUMBER}
                          - &input
                            selectors: [{key: usage}, {key: input_tokens}]
                            on_present: {metadata_namespace: quorate, key: input, type: NUMBER}
                          - &output
                            selectors: [{key: usage}, {key: output_tokens}]
                            on_present: {metadata_namespace: quorate, key: output, type: NUMBER}
                          - &cache_write
                            selectors: [{key: usage}, {key: cache_creation_input_tokens}]
                            on_present: {metadata_namespace: quorate, key: cache_write, type: NUMBER}
                          - &cache_read
                            selectors: [{key: usage}, {key: cache_read_input_tokens}]
                            on_present: {metadata_namespace: quorate, key: cache_read, type: NUMBER}
                          # Gemini's total includes thoughts, tool results and the cache.
                          - &gemini_total
                            selectors: [{key: usageMetadata}, {key: totalTokenCount}]
                            on_present: {metadata_namespace: quorate, key: total, type: NUMBER}
                          - &gemini_input
                            selectors: [{key: usageMetadata}, {key: promptTokenCount}]
                            on_present: {metadata_namespace: quorate, key: gemini_input, type: NUMBER}
                          # Bedrock's total includes the cache.
                          - &bedrock_total
                            selectors: [{key: usage}, {key: totalTokens}]
                            on_present: {metadata_namespace: quorate, key: total, type: NUMBER}
                  - name: sse_usage
                    disabled: true
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.sse_to_metadata.v3.SseToMetadata
                      response_rules:
                        # No limit: response.completed repeats the whole output, images included.
                        max_event_size: 0
                        content_parser: &event_parser
                          name: envoy.content_parsers.json
                          typed_config:
                            "@type": type.googleapis.com/envoy.extensions.content_parsers.json.v3.JsonContentParser
                            rules:
                              - rule: *total
                              - rule: *input
                              - rule: *output
                              - rule: *cache_write
                              - rule: *cache_read
                              - rule: *gemini_total
                              - rule: *gemini_input
                              - rule: *bedrock_total
                              # OpenAI's responses.
                              - rule:
                                  selectors: [{key: response}, {key: usage}, {key: total_tokens}]
                                  on_present: {metadata_namespace: quorate, key: total, type: NUMBER}
                              # Anthropic's message_start.
                              - rule:
                                  selectors: [{key: message}, {key: usage}, {key: input_tokens}]
                                  on_present: {metadata_namespace: quorate, key: start_input, type: NUMBER}
                              - rule:
                                  selectors: [{key: message}, {key: usage}, {key: cache_creation_input_tokens}]
                                  on_present: {metadata_namespace: quorate, key: start_cache_write, type: NUMBER}
                              - rule:
                                  selectors: [{key: message}, {key: usage}, {key: cache_read_input_tokens}]
                                  on_present: {metadata_namespace: quorate, key: start_cache_read, type: NUMBER}
                              # The last event of Bedrock's InvokeModelWithResponseStream.
                              - rule:
                                  selectors: [{key: amazon-bedrock-invocationMetrics}, {key: inputTokenCount}]
                                  on_present: {metadata_namespace: quorate, key: input, type: NUMBER}
                              - rule:
                                  selectors: [{key: amazon-bedrock-invocationMetrics}, {key: outputTokenCount}]
                                  on_present: {metadata_namespace: quorate, key: output, type: NUMBER}
                              - rule:
                                  selectors: [{key: amazon-bedrock-invocationMetrics}, {key: cacheWriteInputTokenCount}]
                                  on_present: {metadata_namespace: quorate, key: cache_write, type: NUMBER}
                              - rule:
                                  selectors: [{key: amazon-bedrock-invocationMetrics}, {key: cacheReadInputTokenCount}]
                                  on_present: {metadata_namespace: quorate, key: cache_read, type: NUMBER}
                              # Failures.
                              - rule:
                                  selectors: [{key: error}, {key: message}]
                                  on_present: {metadata_namespace: quorate, key: error, value: true}
                              - rule:
                                  selectors: [{key: response}, {key: error}, {key: message}]
                                  on_present: {metadata_namespace: quorate, key: error, value: true}
                  - name: eventstream_usage
                    disabled: true
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.aws_eventstream_parser.v3.AwsEventstreamParser
                      response_rules:
                        content_parser: *event_parser
                        header_rules:
                          - header_name: ":exception-type"
                            on_present: {metadata_namespace: quorate, key: error, value: true}
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: quorate
      connect_timeout: 0.5s
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config: {http2_protocol_options: {}}
      # Calls pile up during an election.
      circuit_breakers:
        thresholds:
          - {max_requests: 16384, max_pending_requests: 16384, max_retries: 16384}
      health_checks:
        - grpc_health_check: {}
          interval: 0.5s
          no_traffic_interval: 0.5s
          timeout: 1s
          healthy_threshold: 1
          unhealthy_threshold: 1
      load_assignment:
        cluster_name: quorate
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 7101}}}
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 7102}}}
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 7103}}}
    - name: backend
      load_assignment:
        cluster_name: backend
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 8080}}}
