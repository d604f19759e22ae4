{{- if .Values.ingress.enabled }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
  {{- /* For ingress-nginx: events must not wait in a buffer, a quiet watch stays open, and the node limits bodies. */}}
  {{- $annotations := dict }}
  {{- range $name, $value := dict "proxy-buffering" "off" "proxy-request-buffering" "off" "proxy-read-timeout" "3600" "proxy-body-size" "0" "backend-protocol" (include "agentstate.scheme" . | upper) }}
  {{- $_ := set $annotations (printf "nginx.ingress.kubernetes.io/%s" $name) $value }}
  {{- end }}
  annotations: {{- mergeOverwrite $annotations (.Values.ingress.annotations | default dict) | toYaml | nindent 4 }}
spec:
  {{- with .Values.ingress.className }}
  ingressClassName: {{ . }}
  {{- end }}
  {{- if .Values.ingress.tls }}
  tls:
    - hosts: [{{ .Values.ingress.hostname | quote }}]
      secretName: {{ .Values.ingress.hostname }}-tls
  {{- end }}
  rules:
    - host: {{ .Values.ingress.hostname | quote }}
      http:
        paths:
          {{- range include "agentstate.publicPaths" (dict "root" . "route" .Values.ingress) | fromJsonArray }}
          - path: {{ . }}
            {{- /* ingress-nginx refuses a Prefix with a dot. */}}
            pathType: {{ contains "." . | ternary "ImplementationSpecific" "Prefix" }}
            backend:
              service:
                name: {{ include "agentstate.fullname" $ }}
                port:
                  name: api
          {{- end }}
---
{{- end }}
{{- with (.Values.httpRoute).parentRefs }}
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata:
  name: {{ include "agentstate.fullname" $ }}
  labels: {{- include "agentstate.labels" $ | nindent 4 }}
spec:
  parentRefs: {{- toYaml . | nindent 4 }}
  {{- with $.Values.httpRoute.hostnames }}
  hostnames: {{- toYaml . | nindent 4 }}
  {{- end }}
  rules:
    - matches:
        {{- range include "agentstate.publicPaths" (dict "root" $ "route" $.Values.httpRoute) | fromJsonArray }}
        - path: { type: PathPrefix, value: {{ . }} }
        {{- end }}
      # Watches are responses without an end.
      timeouts: { request: 0s }
      backendRefs:
        - name: {{ include "agentstate.fullname" $ }}
          port: {{ $.Values.service.port }}
{{- end }}
