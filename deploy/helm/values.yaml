# Values of the chart. `helm upgrade` restarts the nodes one by one.

replicaCount: 3

image:
  # With your registry and organization, for example registry.example.com/example/agentstate-server. The default is the
  # name that docker-compose.yml gives to the image.
  repository: agentstate-server
  # Default: the appVersion of the chart.
  tag: ''
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Replaces the name of the chart in names and labels.
nameOverride: ''
# Default: the name of the release.
fullnameOverride: ''

# Environment variables of the server; see docs/operations/configuration.md. The chart sets those for ports, keys,
# certificates and members itself.
env:
  REGION: local
  # Traces and metrics: docs/operations/opentelemetry.md
  # OTEL_EXPORTER_OTLP_ENDPOINT: http://otel-collector.monitoring.svc:4318
  # OTEL_TRACES_SAMPLER: parentbased_traceidratio
  # OTEL_TRACES_SAMPLER_ARG: 0.01
  # Defaults for all namespaces: docs/how-to/limit-a-namespace.md, docs/operations/audit.md
  # QUOTA_BYTES: 1073741824
  # AUDIT_DATA_ACCESS: writes
# Additional variables in the format of a container's `env`, for example credentials from a secret.
extraEnv: []
# Sets NATS_URL; see docs/operations/use-nats.md.
natsUrl: ''

# Keys of the nodes. The chart stores them in a secret that `helm uninstall` keeps. An empty value stands for the stored
# one; the first installation generates CAP_KEY_ACTIVE and CLUSTER_SECRET. Tools that only render the chart (helm
# template, Argo CD) can't read the secret and would generate new keys each time: use existingSecret with them.
secrets:
  CAP_KEY_ACTIVE_ID: ''
  CAP_KEY_ACTIVE: ''
  CAP_KEY_NEXT_ID: ''
  CAP_KEY_NEXT: ''
  CLUSTER_SECRET: ''
# Name of a secret with these keys, used instead. CAP_KEY_NEXT and its id may be missing.
existingSecret: ''

oidc:
  # Identity providers whose tokens the nodes accept: the entries of OIDC_ISSUERS, see docs/reference/identity.md.
  issuers: []
  # Accept only their tokens. The nodes then run without a signing key.
  only: false

# A cluster in several regions consists of one release for each; see docs/operations/kubernetes.md.
cluster:
  # Nodes in other regions connect to <pod>.<domain>:7400. ExternalDNS can create these names.
  domain: ''
  # All releases of the cluster with their regions: the same list in each release. It replaces env.REGION.
  releases: {}
  # true: join the other releases, which are already running, instead of forming a new cluster with them. To join nodes
  # that aren't in `releases`, list some of them: 'node-1.example.com:7400,node-2.example.com:7400'.
  join: false
  # Number of nodes of each release that form the cluster; the others join it. 0: three, or all if there are fewer.
  firstMembers: 0
  # Initial members that aren't in `releases`, separated by commas: name=host:7400@region.
  otherMembers: ''
  # Sets DEFAULT_REPLICAS.
  defaultReplicas: ''
  # Create a load balancer for port 7400 of each node. Needed if other regions can't reach the addresses of pods.
  loadBalancers:
    enabled: false
    annotations: {}
    # Addresses that may connect, as CIDR blocks. Empty: all.
    sourceRanges: []

persistence:
  enabled: true
  # To enlarge existing volumes, see docs/operations/kubernetes.md.
  size: 10Gi
  # Empty: the default storage class.
  storageClass: ''
  accessModes: [ReadWriteOnce]
  # The persistentVolumeClaimRetentionPolicy of the StatefulSet. By default, Kubernetes keeps the volumes.
  retentionPolicy: {}

# A CronJob that takes scheduled snapshots at fixed times. Nodes keep env.SNAPSHOT_KEEP of them (7 by default), or fewer
# on a small disk. They also take snapshots without the job, every env.SNAPSHOT_INTERVAL.
snapshots:
  enabled: false
  schedule: '17 * * * *'
  # Default: the image of the nodes.
  image:
    repository: ''
    tag: ''
  resources:
    requests:
      cpu: 10m
      memory: 64Mi
    limits:
      memory: 256Mi

resources:
  requests:
    cpu: 100m
    memory: 256Mi
  limits:
    memory: 1Gi

# HTTPS for clients, on the API port and the admin port. The secret contains tls.crt and tls.key.
tls:
  enabled: false
  # Default: <name>-tls.
  secretName: ''
  # Request a certificate from cert-manager for the names of the services and all pods.
  certManager: false
  # Existing issuer. Without a name, the chart creates a certificate authority for this release.
  issuerRef:
    name: ''
    kind: Issuer
  # Additional names in that certificate.
  dnsNames: []
  # Require client certificates signed by the authority in ca.crt of the secret.
  clientAuth: false
# TLS between the nodes. The secret contains tls.crt, tls.key and ca.crt. Default: the secret above.
peerTls:
  enabled: false
  secretName: ''

service:
  # NodePort and LoadBalancer publish the API port without /admin and /metrics.
  type: ClusterIP
  port: 8080
  # Publishes /admin and /metrics on this port, with any type. 0: port 9090, and only with ClusterIP.
  adminPort: 0
  annotations: {}

# Route of the Gateway API to /v1 and /mcp, created if there are parentRefs. With tls.enabled, the gateway also needs a
# BackendTLSPolicy for the service.
httpRoute:
  parentRefs: []
  hostnames: []
  # Also route /ui, the console.
  console: false

# An Ingress for /v1 and /mcp. The chart sets the annotations for ingress-nginx. Other controllers must not buffer
# responses, and with tls.enabled they must use HTTPS for the service.
ingress:
  enabled: false
  className: ''
  hostname: agentstate.example.com
  annotations: {}
  # Serve HTTPS with the certificate in the secret <hostname>-tls.
  tls: false
  # Also route /ui, the console.
  console: false

podDisruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # Peers that may connect to the API port and the admin port, in the format of a NetworkPolicy's `from`. Empty: all
  # pods.
  clients: []
  monitoring: []

monitoring:
  prometheus:
    # Add prometheus.io annotations to the pods.
    scrape: true
    # Create resources for the Prometheus Operator.
    serviceMonitor: false
    rules: false
    labels: {}
    # Time between scrapes of the ServiceMonitor, such as 15s. Default: that of Prometheus.
    interval: ''
    # Value of the label `cluster` on all metrics, by which the alerts tell clusters apart. Default: cluster.domain, or
    # <namespace>/<name of the release>.
    cluster: ''
  grafana:
    # Create a ConfigMap with the dashboard, for Grafana's sidecar.
    dashboard: true
    labels:
      grafana_dashboard: '1'

# Time between announcing the shutdown and SIGTERM. In this time the node transfers its leadership, and load balancers
# stop sending requests. A node that is removed from the cluster drains for the same time.
preStopSeconds: 10
# At least preStopSeconds + 10. 0: preStopSeconds + 30.
terminationGracePeriodSeconds: 0

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''
affinity: {}
# Without `affinity`: `soft` prefers a machine of its own for each node, and `hard` requires one.
podAntiAffinity: ''
# Spread the nodes over zones and machines. DoNotSchedule leaves a node pending instead of breaking the rule.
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
