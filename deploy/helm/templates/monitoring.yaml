{{- if .Values.monitoring.prometheus.serviceMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels:
    {{- include "agentstate.labels" . | nindent 4 }}
    {{- with .Values.monitoring.prometheus.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "agentstate.selectorLabels" . | nindent 6 }}
      agentstate/service: nodes
  endpoints:
    - port: admin
      path: /metrics
      {{- with .Values.monitoring.prometheus.interval }}
      interval: {{ . }}
      {{- end }}
      relabelings:
        - targetLabel: cluster
          replacement: {{ .Values.monitoring.prometheus.cluster | default .Values.cluster.domain | default (printf "%s/%s" .Release.Namespace (include "agentstate.fullname" .)) | quote }}
      scheme: {{ include "agentstate.scheme" . }}
      {{- if .Values.tls.enabled }}
      tlsConfig:
        # The certificate may be for the name that clients use, and its authority isn't always in the secret.
        insecureSkipVerify: true
        {{- if .Values.tls.clientAuth }}
        cert:
          secret:
            name: {{ include "agentstate.tlsSecretName" . }}
            key: tls.crt
        keySecret:
          name: {{ include "agentstate.tlsSecretName" . }}
          key: tls.key
        {{- end }}
      {{- end }}
---
{{- end }}
{{- if .Values.monitoring.prometheus.rules }}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels:
    {{- include "agentstate.labels" . | nindent 4 }}
    {{- with .Values.monitoring.prometheus.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec: {{- .Files.Get "files/alerts.yml" | nindent 2 }}
---
{{- end }}
{{- if .Values.monitoring.grafana.dashboard }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "agentstate.fullname" . }}-grafana-dashboard
  labels:
    {{- include "agentstate.labels" . | nindent 4 }}
    {{- with .Values.monitoring.grafana.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
data:
  agentstate-dashboard.json: {{ .Files.Get "files/agentstate-dashboard.json" | quote }}
{{- end }}
