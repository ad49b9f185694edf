global:
  scrape_interval: 5s
  evaluation_interval: 15s

rule_files:
  - /etc/prometheus/alerts.yml

scrape_configs:
  - job_name: quorate
    static_configs:
      - targets: ["node1:7301", "node2:7301", "node3:7301"]
        labels:
          cluster: compose
