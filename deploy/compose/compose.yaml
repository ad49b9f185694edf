# Three nodes and Prometheus on one machine. See docs/operations/deployment.md.
# The cluster has no TLS and no authentication, so its ports are published on loopback only.
name: quorate

x-quorate: &quorate
  image: quorate:0.2.0
  # node1 builds it. No image is published, so one of this name in a registry is somebody else's.
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *quorate
  environment:
    QUORATE_INSECURE: "1"
  restart: unless-stopped
  stop_grace_period: 1m
  healthcheck:
    test: [CMD, curl, --fail, --silent, "http://localhost:7301/ready"]
    interval: 5s
    start_period: 1m

services:
  node1:
    <<: *node
    build:
      context: ../..
      dockerfile: deploy/Containerfile
      args: [QUORATE_COMMIT]
    ports: ["127.0.0.1:7101:7101", "127.0.0.1:7301:7301"]
    volumes:
      - ./node1.toml:/etc/quorate/quorate.toml:ro
      - node1:/var/lib/quorate
      - backups:/var/backups/quorate

  node2:
    <<: *node
    ports: ["127.0.0.1:7102:7101", "127.0.0.1:7302:7301"]
    volumes:
      - ./node2.toml:/etc/quorate/quorate.toml:ro
      - node2:/var/lib/quorate
      - backups:/var/backups/quorate

  node3:
    <<: *node
    ports: ["127.0.0.1:7103:7101", "127.0.0.1:7303:7301"]
    volumes:
      - ./node3.toml:/etc/quorate/quorate.toml:ro
      - node3:/var/lib/quorate
      - backups:/var/backups/quorate

  # Forms the cluster, unless it answers reads already. The nodes are healthy only afterwards.
  init:
    <<: *quorate
    depends_on: [node1, node2, node3]
    environment:
      QUORATE_ENDPOINTS: node1:7101,node2:7101,node3:7101
    entrypoint: [sh, -c]
    command: ["until quorate cluster init || quorate resource list --timeout 1s >/dev/null; do sleep 1; done"]

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    restart: unless-stopped
    depends_on:
      init:
        condition: service_completed_successfully
    command:
      - --config.file=/etc/prometheus/prometheus.yml
      - --storage.tsdb.path=/prometheus
      - --web.listen-address=0.0.0.0:9090
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../monitoring/alerts.yml:/etc/prometheus/alerts.yml:ro
      - prometheus:/prometheus

volumes:
  node1:
  node2:
  node3:
  backups:
  prometheus:
