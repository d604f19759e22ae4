# Three nodes in three regions on one machine, with NATS. `--profile monitoring` adds Prometheus and Grafana.
#   npm run keys && docker compose -f docker-compose.cluster.yml up -d
# The nodes listen on ports 8081, 8082 and 8083. Each of them accepts all requests.
x-node: &node
  image: ${AGENTSTATE_SERVER_IMAGE:-agentstate-server:0.4.0}
  build:
    context: .
    target: agentstate-server
  restart: unless-stopped
  depends_on:
    nats:
      condition: service_healthy
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  stop_grace_period: 15s

x-settings: &settings
  DATA_DIR: /data
  CAP_KEY_ACTIVE_ID: ${CAP_KEY_ACTIVE_ID:-active}
  CAP_KEY_ACTIVE: ${CAP_KEY_ACTIVE:?run npm run keys first}
  CAP_KEY_NEXT_ID: ${CAP_KEY_NEXT_ID:-}
  CAP_KEY_NEXT: ${CAP_KEY_NEXT:-}
  CLUSTER_SECRET: ${CLUSTER_SECRET:?run npm run keys first}
  CLUSTER_NODES: node-1=node-1:7400@us-west-2,node-2=node-2:7400@eu-west-1,node-3=node-3:7400@ap-southeast-1
  # Docker would restart a removed node that exits.
  EXIT_ON_REMOVAL: 'false'
  NATS_URL: ${NATS_URL:-nats://nats:4222}

services:
  node-1:
    <<: *node
    ports: ['${NODE_1_PORT:-8081}:8080']
    environment:
      <<: *settings
      NODE_ID: node-1
      REGION: us-west-2
    volumes: ['node-1:/data']
    networks: [cluster]

  node-2:
    <<: *node
    ports: ['${NODE_2_PORT:-8082}:8080']
    environment:
      <<: *settings
      NODE_ID: node-2
      REGION: eu-west-1
    volumes: ['node-2:/data']
    networks: [cluster]

  node-3:
    <<: *node
    ports: ['${NODE_3_PORT:-8083}:8080']
    environment:
      <<: *settings
      NODE_ID: node-3
      REGION: ap-southeast-1
    volumes: ['node-3:/data']
    networks: [cluster]

  nats:
    image: ${NATS_IMAGE:-nats:2.11-alpine}
    restart: unless-stopped
    command: ['--addr', '0.0.0.0', '--port', '4222', '--http_port', '8222']
    healthcheck:
      test: ['CMD', 'nats-server', '--version']
      interval: 5s
    networks: [cluster]

  prometheus:
    image: ${PROMETHEUS_IMAGE:-prom/prometheus:v3.5.0}
    profiles: [monitoring]
    command: ['--config.file=/etc/prometheus/prometheus.yml', '--storage.tsdb.retention.time=7d']
    volumes:
      - ./deploy/prometheus:/etc/prometheus:ro
      - prometheus:/prometheus
    ports: ['127.0.0.1:${PROMETHEUS_PORT:-9095}:9090']
    networks: [cluster]

  grafana:
    image: ${GRAFANA_IMAGE:-grafana/grafana:12.1.0}
    profiles: [monitoring]
    depends_on: [prometheus]
    volumes:
      - ./deploy/grafana/provisioning:/etc/grafana/provisioning:ro
      - ./deploy/grafana/agentstate-dashboard.json:/var/lib/grafana/dashboards/agentstate-dashboard.json:ro
      - grafana:/var/lib/grafana
    ports: ['127.0.0.1:${GRAFANA_PORT:-3000}:3000']
    networks: [cluster]

networks:
  cluster:

volumes:
  node-1:
  node-2:
  node-3:
  prometheus:
  grafana:
