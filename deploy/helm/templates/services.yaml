# An address for each node: for the other nodes and for monitoring. Includes pods that are not ready, because nodes
# become ready only after the cluster has formed.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "agentstate.headless" . }}
  labels:
    {{- include "agentstate.labels" . | nindent 4 }}
    agentstate/service: nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "agentstate.selectorLabels" . | nindent 4 }}
  ports:
    - name: peer
      port: 7400
      targetPort: peer
    - name: admin
      port: 9090
      targetPort: admin
---
# For clients. Includes only ready pods.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "agentstate.selectorLabels" . | nindent 4 }}
  ports:
    - name: api
      port: {{ .Values.service.port }}
      targetPort: api
    {{- if or (eq .Values.service.type "ClusterIP") .Values.service.adminPort }}
    - name: admin
      port: {{ .Values.service.adminPort | default 9090 }}
      targetPort: admin
    {{- end }}
{{- if .Values.cluster.domain }}
{{- range until (int .Values.replicaCount) }}
{{- $pod := printf "%s-%d" (include "agentstate.fullname" $) . }}
---
# The address of one node for nodes in other regions.
apiVersion: v1
kind: Service
metadata:
  name: {{ $pod }}
  labels: {{- include "agentstate.labels" $ | nindent 4 }}
  annotations:
    external-dns.alpha.kubernetes.io/hostname: {{ $pod }}.{{ $.Values.cluster.domain }}
    {{- with $.Values.cluster.loadBalancers.annotations }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- if $.Values.cluster.loadBalancers.enabled }}
  type: LoadBalancer
  {{- with $.Values.cluster.loadBalancers.sourceRanges }}
  loadBalancerSourceRanges: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- else }}
  clusterIP: None
  {{- end }}
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $pod }}
  ports:
    - name: peer
      port: 7400
      targetPort: peer
{{- end }}
{{- end }}
