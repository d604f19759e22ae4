# Initial members listed by hand, and the options for names, volumes, scheduling and snapshots.
nameOverride: state
replicaCount: 5
existingSecret: agentstate-keys
natsUrl: nats://nats.nats.svc:4222
cluster:
  firstMembers: 2
  otherMembers: other-0=other-0.example.com:7400@us-west-2
  defaultReplicas: 5
persistence:
  accessModes: [ReadWriteOncePod]
  retentionPolicy: { whenDeleted: Retain, whenScaled: Delete }
service:
  adminPort: 9191
tls:
  enabled: true
podDisruptionBudget:
  enabled: false
monitoring:
  prometheus:
    serviceMonitor: true
    interval: 45s
snapshots:
  enabled: true
terminationGracePeriodSeconds: 77
podAntiAffinity: hard
