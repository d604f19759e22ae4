{{/* At most 45 characters, because the pod name, which adds the ordinal, is also the node id. */}}
{{- define "agentstate.fullname" -}}
{{- if .Values.fullnameOverride }}
{{- .Values.fullnameOverride | trunc 45 | trimSuffix "-" }}
{{- else if contains .Chart.Name .Release.Name }}
{{- .Release.Name | trunc 45 | trimSuffix "-" }}
{{- else }}
{{- printf "%s-%s" .Release.Name .Chart.Name | trunc 45 | trimSuffix "-" }}
{{- end }}
{{- end }}

{{/* The service with an address for each node. */}}
{{- define "agentstate.headless" -}}
{{ include "agentstate.fullname" . }}-peers
{{- end }}

{{- define "agentstate.selectorLabels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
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
{{ get .Values.cluster.releases (include "agentstate.fullname" .) | default .Values.env.REGION | default "local" }}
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

{{/* Rejects combinations of values that the schema can't describe. */}}
{{- define "agentstate.check" -}}
{{- $name := include "agentstate.fullname" . }}
{{- if and .Values.oidc.only (not .Values.oidc.issuers) }}
{{- fail "oidc.only requires oidc.issuers. Add your identity provider." }}
{{- end }}
{{- range $variable, $value := .Values.env }}
{{- if and (eq $variable "DATA_DIR") (ne $value "/data") }}
{{- fail "env.DATA_DIR must be /data, where the volume is mounted. Remove it." }}
{{- else if regexMatch "^(HTTP_PORT|ADMIN_PORT|NODE_ID|OIDC_ISSUERS|CAP_KEY_.*|CLUSTER_.*|PEER_.*|TLS_.*)$" $variable }}
{{- fail (printf "env.%s: the chart sets this variable itself. Remove it, and use the values service, secrets, oidc, cluster, tls and peerTls." $variable) }}
{{- end }}
{{- end }}
{{- with .Values.cluster.releases }}
{{- if not (hasKey . $name) }}
{{- fail (printf "cluster.releases must contain this release, %s, with its region." $name) }}
{{- end }}
{{- if not (or $.Values.existingSecret (and $.Values.secrets.CLUSTER_SECRET (or $.Values.oidc.only $.Values.secrets.CAP_KEY_ACTIVE))) }}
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
