{{/*
`helm upgrade --reuse-values` keeps the values of the installed chart, which lack the groups that were added since.
Templates read such groups as `(.Values.group).name`, which is empty instead of an error.
*/}}

{{- define "agentstate.name" -}}
{{- .Values.nameOverride | default .Chart.Name | trunc 63 | trimSuffix "-" }}
{{- end }}

{{/* At most 45 characters, because the pod name, which adds the ordinal, is also the node id. */}}
{{- define "agentstate.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 45 | trimSuffix "-" }}
{{- else if contains (include "agentstate.name" .) .Release.Name }}
{{- .Release.Name | trunc 45 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name (include "agentstate.name" .) | trunc 45 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{/* The service with an address for each node. */}}
{{- define "agentstate.headless" -}}
{{ include "agentstate.fullname" . }}-peers
{{- end }}

{{- define "agentstate.selectorLabels" -}}
app.kubernetes.io/name: {{ include "agentstate.name" . }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- define "agentstate.labels" -}}
{{ include "agentstate.selectorLabels" . }}
app.kubernetes.io/version: {{ .Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
helm.sh/chart: {{ printf "%s-%s" .Chart.Name .Chart.Version }}
{{- end }}

{{- define "agentstate.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "agentstate.region" -}}
{{ get (.Values.cluster.releases | default dict) (include "agentstate.fullname" .) | default .Values.env.REGION | default "local" }}
{{- end }}

{{- define "agentstate.secretName" -}}
{{- .Values.existingSecret | default (include "agentstate.fullname" .) }}
{{- end }}

{{- define "agentstate.tlsSecretName" -}}
{{- .Values.tls.secretName | default (printf "%s-tls" (include "agentstate.fullname" .)) }}
{{- end }}

{{- define "agentstate.peerTlsSecretName" -}}
{{- .Values.peerTls.secretName | default (include "agentstate.tlsSecretName" .) }}
{{- end }}

{{- define "agentstate.scheme" -}}
{{- if .Values.tls.enabled }}https{{ else }}http{{ end }}
{{- end }}

{{- define "agentstate.serviceAccountName" -}}
{{- .Values.serviceAccount.name | default (include "agentstate.fullname" .) }}
{{- end }}

{{/* Variables in `env` that the chart replaces with its own values. */}}
{{- define "agentstate.replacedVariables" -}}
^(DATA_DIR|NODE_ID|CAP_KEY_.*|CLUSTER_NODES|CLUSTER_SECRET.*)$
{{- end }}

{{/* The path prefixes that a route forwards, as JSON. Takes the chart's context and the values of the route. */}}
{{- define "agentstate.publicPaths" -}}
{{- $paths := list "/v1" "/mcp" }}
{{- if (.root.Values.oidc).issuers }}{{ $paths = append $paths "/.well-known/oauth-protected-resource" }}{{ end }}
{{- if .route.console }}{{ $paths = append $paths "/ui" }}{{ end }}
{{- toJson $paths }}
{{- end }}

{{/* Rejects combinations of values that the schema can't describe. */}}
{{- define "agentstate.check" -}}
{{- $name := include "agentstate.fullname" . }}
{{- if and (.Values.oidc).only (not (.Values.oidc).issuers) }}
{{- fail "oidc.only requires oidc.issuers. Add your identity provider." }}
{{- end }}
{{- if and (.Values.oidc).only (.Values.snapshots).enabled }}
{{- fail "snapshots.enabled needs a signing key, which oidc.only removes. Use env.SNAPSHOT_INTERVAL instead." }}
{{- end }}
{{- with .Values.terminationGracePeriodSeconds }}
{{- if lt (int .) (add $.Values.preStopSeconds 10 | int) }}
{{- fail "terminationGracePeriodSeconds must be at least preStopSeconds plus the 10 s that a stop can take." }}
{{- end }}
{{- end }}
{{- $ports := dict "HTTP_PORT" "8080" "ADMIN_PORT" "9090" "PEER_PORT" "7400" }}
{{- range $variable, $value := .Values.env }}
{{- $isOtherPort := and (hasKey $ports $variable) (ne (toString $value) (get $ports $variable)) }}
{{- if or $isOtherPort (regexMatch "^(OIDC_ISSUERS|(PEER_)?TLS_(CERT|KEY|CLIENT_CA)_PATH)$" $variable) }}
{{- fail (printf "env.%s: the chart sets this variable itself. Remove it, and use the values service, oidc, tls and peerTls." $variable) }}
{{- end }}
{{- end }}
{{- with .Values.cluster.releases }}
{{- if not (hasKey . $name) }}
{{- fail (printf "cluster.releases must contain this release, %s, with its region." $name) }}
{{- end }}
{{- if not (or $.Values.existingSecret (and $.Values.secrets.CLUSTER_SECRET (or ($.Values.oidc).only $.Values.secrets.CAP_KEY_ACTIVE))) }}
{{- fail "All releases of a cluster need the same keys. Set existingSecret, or secrets.CLUSTER_SECRET and secrets.CAP_KEY_ACTIVE." }}
{{- end }}
{{- if not $.Values.cluster.domain }}
{{- fail "cluster.releases requires cluster.domain, the domain of the nodes' addresses." }}
{{- end }}
{{- if and $.Values.peerTls.enabled $.Values.tls.certManager (not $.Values.tls.issuerRef.name) }}
{{- fail "All releases of a cluster need certificates of the same authority. Set tls.issuerRef." }}
{{- end }}
{{- end }}
{{- if and .Values.tls.certManager (not .Values.tls.enabled) (not .Values.peerTls.enabled) }}
{{- fail "tls.certManager requests a certificate that nothing uses. Set tls.enabled or peerTls.enabled, too." }}
{{- end }}
{{- end }}
