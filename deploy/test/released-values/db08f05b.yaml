# The default values of the chart in release db08f05b.
replicaCount: 3
image:
  repository: ghcr.io/REPLACE_ORG/agentstate-server
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []
nameOverride: ''
fullnameOverride: ''
env:
  REGION: local
  DEV_MODE: 'false'
extraEnv: []
secrets:
  CAP_KEY_ACTIVE_ID: active
  CAP_KEY_ACTIVE: ''
  CAP_KEY_NEXT_ID: ''
  CAP_KEY_NEXT: ''
  CLUSTER_SECRET: ''
existingSecret: ''
cluster:
  firstMembers: 3
  otherMembers: ''
  join: ''
  defaultReplicas: ''
persistence:
  enabled: true
  size: 10Gi
  storageClass: ''
  accessModes: [ReadWriteOnce]
  retentionPolicy:
    whenDeleted: Retain
    whenScaled: Retain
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
    name: agentstate
    kind: Issuer
  dnsNames: []
  clientAuth: false
peerTls:
  enabled: false
  secretName: ''
service:
  type: ClusterIP
  port: 8080
  adminPort: 9090
  annotations: {}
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
podDisruptionBudget:
  enabled: true
monitoring:
  prometheus:
    scrape: true
    serviceMonitor: false
    rules: false
    labels: {}
    interval: 15s
  grafana:
    dashboard: true
    labels:
      grafana_dashboard: '1'
snapshots:
  enabled: false
  schedule: '17 * * * *'
  image:
    repository: ghcr.io/REPLACE_ORG/agentstate-cli
    tag: ''
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 256Mi
natsUrl: ''
preStopSeconds: 10
terminationGracePeriodSeconds: 40
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''
podAntiAffinity: soft
affinity: {}
topologySpreadConstraints:
  - topologyKey: topology.kubernetes.io/zone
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
