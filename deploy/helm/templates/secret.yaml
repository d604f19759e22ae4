{{- if not .Values.existingSecret }}
{{- $stored := (lookup "v1" "Secret" .Release.Namespace (include "agentstate.fullname" .)).data | default dict }}
{{- $new := dict "CAP_KEY_ACTIVE_ID" "active" "CLUSTER_SECRET" (randAlphaNum 43) }}
{{- if and (ne (toString .Values.env.DEV_MODE) "true") (not (.Values.oidc).only) }}
{{- $_ := set $new "CAP_KEY_ACTIVE" (randBytes 32) }}
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
  annotations:
    # Like the volumes, the keys remain when the release is uninstalled. A new installation uses both again.
    helm.sh/resource-policy: keep
type: Opaque
data:
  {{- range $key, $value := .Values.secrets }}
  {{ $key }}: {{ $value | default (get $stored $key | b64dec) | default (get $new $key) | b64enc | quote }}
  {{- end }}
{{- end }}
