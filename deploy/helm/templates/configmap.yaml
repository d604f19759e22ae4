{{- include "agentstate.check" . }}
{{- $name := include "agentstate.fullname" . }}
{{- $namespace := .Release.Namespace }}
{{- $region := include "agentstate.region" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
data:
  DATA_DIR: /data
  REGION: {{ $region | quote }}
  {{- if not (hasKey .Values.env "HTTP_HOST") }}
  HTTP_HOST: 0.0.0.0
  {{- end }}
  {{- if and (ne .Values.service.type "ClusterIP") (not (hasKey .Values.env "ADMIN_ON_API_PORT")) }}
  # Clients outside the cluster can't reach /admin and /metrics.
  ADMIN_ON_API_PORT: "false"
  {{- end }}
  {{- if and (eq (toString .Values.env.DEV_MODE) "true") (not (hasKey .Values.env "DEV_HOSTS")) }}
  DEV_HOSTS: {{ printf "%s,%s.%s,%s.%s.svc,%s.%s.svc.cluster.local" $name $name $namespace $name $namespace $name $namespace }}
  {{- end }}
  {{- $variables := omit .Values.env "REGION" }}
  {{- /* Kubernetes restarts a process that exits, and calls preStop only for a pod that it deletes. */}}
  {{- range $variable, $value := dict "EXIT_ON_REMOVAL" false "REMOVAL_DRAIN_SECONDS" .Values.preStopSeconds }}
  {{- if not (hasKey $variables $variable) }}{{ $_ := set $variables $variable $value }}{{ end }}
  {{- end }}
  {{- with .Values.natsUrl }}{{ $_ := set $variables "NATS_URL" . }}{{ end }}
  {{- with .Values.cluster.defaultReplicas }}{{ $_ := set $variables "DEFAULT_REPLICAS" . }}{{ end }}
  {{- range $variable, $value := $variables }}
  {{- if not (regexMatch (include "agentstate.replacedVariables" $) $variable) }}
  {{- /* `quote` alone would write 10485760 as 1.048576e+07. */}}
  {{ $variable }}: {{ kindIs "string" $value | ternary $value (toJson $value) | quote }}
  {{- end }}
  {{- end }}
  {{- with (.Values.oidc).issuers }}
  OIDC_ISSUERS: {{ toJson . | quote }}
  {{- end }}
  {{- if .Values.tls.enabled }}
  TLS_CERT_PATH: /tls/tls.crt
  TLS_KEY_PATH: /tls/tls.key
  {{- if .Values.tls.clientAuth }}
  TLS_CLIENT_CA_PATH: /tls/ca.crt
  {{- end }}
  {{- end }}
  {{- if .Values.peerTls.enabled }}
  PEER_TLS_CERT_PATH: /peer-tls/tls.crt
  PEER_TLS_KEY_PATH: /peer-tls/tls.key
  PEER_TLS_CLIENT_CA_PATH: /peer-tls/ca.crt
  {{- end }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-scripts
  labels: {{- include "agentstate.labels" . | nindent 4 }}
data:
  start.sh: |
    #!/bin/sh
    set -eu
    {{- $initial := until (.Values.cluster.firstMembers | default (min 3 .Values.replicaCount) | int) }}
    {{- $peers := printf "%s.%s.svc" (include "agentstate.headless" .) $namespace }}
    export CLUSTER_NODES="$NODE_ID=$NODE_ID.{{ .Values.cluster.domain | default $peers }}:7400@{{ $region }}"
    {{- if and (kindIs "string" .Values.cluster.join) .Values.cluster.join }}
    export CLUSTER_JOIN={{ .Values.cluster.join | quote }}
    {{- else }}
    # The initial nodes of each release form the cluster; all others join it.
    joins=true
    for node in{{ range $initial }} {{ $name }}-{{ . }}{{ end }}; do
      if [ "$node" = "$NODE_ID" ]; then joins={{ not (empty .Values.cluster.join) }}; else
        CLUSTER_NODES="$CLUSTER_NODES,$node=$node.{{ $peers }}:7400@{{ $region }}"
      fi
    done
    {{- range $release, $itsRegion := omit (.Values.cluster.releases | default dict) $name }}
    {{- range $initial }}
    CLUSTER_NODES="$CLUSTER_NODES,{{ $release }}-{{ . }}={{ $release }}-{{ . }}.{{ $.Values.cluster.domain }}:7400@{{ $itsRegion }}"
    {{- end }}
    {{- end }}
    {{- with .Values.cluster.otherMembers }}
    CLUSTER_NODES="$CLUSTER_NODES,{{ . }}"
    {{- end }}
    if $joins; then
      # The last node of the list. If it doesn't respond, the server tries the others.
      peer=${CLUSTER_NODES##*=}
      export CLUSTER_JOIN="${peer%@*}"
    fi
    {{- end }}
    exec node --max-semi-space-size=32 --heap-growing-percent=300 /app/bin/agentstate serve
  admin.sh: |
    #!/bin/sh
    # Runs a command of agentstate against the node of this pod, as an administrator.
    set -eu
    if [ "${ADMIN_ON_API_PORT:-true}" = true ]; then port=8080; else port=9090; fi
    export AGENTSTATE_ENDPOINT={{ .Values.tls.enabled | ternary "https://localhost" "http://127.0.0.1" }}:$port
    {{- if .Values.tls.enabled }}
    export NODE_EXTRA_CA_CERTS=/tls/ca.crt
    [ -e /tls/ca.crt ] || NODE_EXTRA_CA_CERTS=/tls/tls.crt
    {{- end }}
    if [ -z "${AGENTSTATE_TOKEN:-}" ] && [ -s "${CAP_KEY_ACTIVE_FILE:-}" ]; then
      AGENTSTATE_TOKEN=$(node /app/bin/agentstate token mint --ns 'admin://global,*' --ops ADMIN,GET --ttl 1h)
      export AGENTSTATE_TOKEN
    fi
    exec node /app/bin/agentstate "$@"
---
# An existing secret may lack these keys. Their files must exist anyway; an empty file means that a key is not set.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-unset-keys
  labels: {{- include "agentstate.labels" . | nindent 4 }}
data: { CAP_KEY_ACTIVE: "", CAP_KEY_ACTIVE_ID: "", CAP_KEY_NEXT: "", CAP_KEY_NEXT_ID: "" }
