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
  # Join the other releases, which are already running, instead of forming a new cluster with them.
  join: false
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
  annotations: {}

# Route of the Gateway API to /v1, created if there are parentRefs. With tls.enabled, the gateway also needs a
# BackendTLSPolicy for the service.
httpRoute:
  parentRefs: []
  hostnames: []

# With tls.enabled, the controller must use HTTPS for the service. Most controllers have an annotation for this.
ingress:
  enabled: false
  className: ''
  hostname: agentstate.example.com
  annotations: {}
  # Serve HTTPS with the certificate in the secret <hostname>-tls.
  tls: false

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
    # Value of the label `cluster` on all metrics, by which the alerts tell clusters apart. Default: cluster.domain, or
    # <namespace>/<name of the release>.
    cluster: ''
  grafana:
    # Create a ConfigMap with the dashboard, for Grafana's sidecar.
    dashboard: true
    labels:
      grafana_dashboard: '1'

# Time between announcing the shutdown and SIGTERM. In this time the node transfers its leadership, and load balancers
# stop sending requests.
preStopSeconds: 10

podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ''
affinity: {}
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
