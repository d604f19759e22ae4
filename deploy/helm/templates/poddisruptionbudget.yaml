{{- if ne (toString (.Values.podDisruptionBudget).enabled) "false" }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  # A node that isn't ready may still vote, so it may only be evicted while all others are ready.
  unhealthyPodEvictionPolicy: IfHealthyBudget
  selector:
    matchLabels: {{- include "agentstate.selectorLabels" . | nindent 6 }}
{{- end }}
