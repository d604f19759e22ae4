# The default values of the chart in release 2e82a0d9.
replicaCount: 3
image:
  repository: agentstate-server
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []
fullnameOverride: ''
env:
  REGION: local
extraEnv: []
secrets:
  CAP_KEY_ACTIVE_ID: ''
  CAP_KEY_ACTIVE: ''
  CAP_KEY_NEXT_ID: ''
  CAP_KEY_NEXT: ''
  CLUSTER_SECRET: ''
existingSecret: ''
oidc:
  issuers: []
  only: false
cluster:
  domain: ''
  releases: {}
  join: false
  loadBalancers:
    enabled: false
    annotations: {}
    sourceRanges: []
persistence:
  enabled: true
  size: 10Gi
  storageClass: ''
resources:
  requests:
    cpu: 100m
    memory: 256Mi
  limits:
    memory: 1Gi
tls:
  enabled: false
  secretName: ''
  certManager: false
  issuerRef:
    name: ''
    kind: Issuer
  dnsNames: []
  clientAuth: false
peerTls:
  enabled: false
  secretName: ''
service:
  type: ClusterIP
  port: 8080
  annotations: {}
httpRoute:
  parentRefs: []
  hostnames: []
ingress:
  enabled: false
  className: ''
  hostname: agentstate.example.com
  annotations: {}
  tls: false
networkPolicy:
  enabled: true
  clients: []
  monitoring: []
monitoring:
  prometheus:
    scrape: true
    serviceMonitor: false
    rules: false
    labels: {}
    cluster: ''
  grafana:
    dashboard: true
    labels:
      grafana_dashboard: '1'
preStopSeconds: 10
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''
affinity: {}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
  - topologyKey: kubernetes.io/hostname
    maxSkew: 1
    whenUnsatisfiable: ScheduleAnyway
serviceAccount:
  name: ''
  annotations: {}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile:
    type: RuntimeDefault
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities:
    drop: [ALL]
