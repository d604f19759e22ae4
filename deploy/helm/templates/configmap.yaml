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
    # An existing secret may lack the next key, or the ids.
    for key in CAP_KEY_ACTIVE CAP_KEY_ACTIVE_ID CAP_KEY_NEXT CAP_KEY_NEXT_ID; do
      [ -e "/keys/$key" ] || unset "${key}_FILE"
    done
    exec node --max-semi-space-size=32 --heap-growing-percent=300 /app/bin/agentstate serve
