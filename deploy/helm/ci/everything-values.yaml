replicaCount: 5
image:
  repository: registry.example.com/example/agentstate-server
existingSecret: agentstate-keys
env:
  REGION: eu-west-1
  WATCH_BUFFER_BYTES: 10485760
  OTEL_EXPORTER_OTLP_ENDPOINT: http://otel-collector.monitoring.svc:4318
  QUOTA_BYTES: 1073741824
  AUDIT_DATA_ACCESS: writes
  NATS_URL: nats://nats.nats.svc:4222
extraEnv:
  - name: NATS_TOKEN
    valueFrom: { secretKeyRef: { name: nats, key: token } }
tls:
  enabled: true
  secretName: agentstate-tls
  clientAuth: true
peerTls:
  enabled: true
  secretName: agentstate-peer-tls
service:
  type: LoadBalancer
  port: 443
httpRoute:
  parentRefs:
    - name: public
      namespace: gateways
  hostnames: [agentstate.example.com]
  console: true
ingress:
  enabled: true
  className: traefik
  hostname: agentstate.example.com
  tls: true
networkPolicy:
  clients:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: agents
  monitoring:
    - namespaceSelector:
        matchLabels:
          kubernetes.io/metadata.name: monitoring
monitoring:
  prometheus:
    serviceMonitor: true
    rules: true
    labels:
      release: prometheus
