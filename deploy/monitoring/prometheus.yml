# Scrapes the three nodes of deploy/local. See docs/operations/metrics.md.
#
#   prometheus --config.file deploy/monitoring/prometheus.yml --web.listen-address 127.0.0.1:9090
global:
  scrape_interval: 15s
  evaluation_interval: 15s

rule_files:
  - alerts.yml

scrape_configs:
  # The alerts and the dashboard expect this job name, and tell clusters apart by the label `cluster`.
  - job_name: quorate
    static_configs:
      - targets: ["127.0.0.1:7301", "127.0.0.1:7302", "127.0.0.1:7303"]
        labels:
          cluster: local
    # For a closed cluster, with the token of: quorate auth key create prometheus --role viewer --scope /
    #scheme: https
    #tls_config:
    #  ca_file: /etc/prometheus/quorate-ca.pem
    #authorization:
    #  credentials_file: /etc/prometheus/quorate-token
