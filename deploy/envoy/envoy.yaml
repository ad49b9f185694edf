# Envoy on port 10000, before a backend on port 8080, asking the three nodes of deploy/local. See docs/envoy.md.
# It believes the header x-tenant: in production, have an authentication filter set it.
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
                route_config:
                  virtual_hosts:
                    - name: api
                      domains: ["*"]
                      routes:
                        - match: {prefix: /llm/}
                          route: {cluster: backend, timeout: 600s}
                          typed_per_filter_config:
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                # Before the request: one call and an estimate of its tokens, both or neither.
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: calls}
                                    - &tenant
                                      request_headers: {header_name: x-tenant, descriptor_key: tenant, skip_if_absent: true}
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: estimate}
                                    - *tenant
                                  hits_addend: {number: &estimate "1000"}
                                # After the response: the backend's count corrects the estimate, which stands without one.
                                - actions:
                                    - generic_key: {descriptor_key: meter, descriptor_value: tokens}
                                    - *tenant
                                    - generic_key: {descriptor_key: estimate, descriptor_value: *estimate}
                                  hits_addend: {format: "%RESP(x-tokens-used)%"}
                                  apply_on_stream_done: true
                        - match: {prefix: /}
                          route:
                            cluster: backend
                            rate_limits:
                              # With the fixed entry and skip_if_absent, a request without the header is limited too.
                              - actions:
                                  - generic_key: {descriptor_key: meter, descriptor_value: calls}
                                  - request_headers: {header_name: x-tenant, descriptor_key: tenant, skip_if_absent: true}
                http_filters:
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: edge
                      # Longer than a leader election.
                      timeout: 3s
                      # false admits, uncounted, the requests that get no decision.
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
