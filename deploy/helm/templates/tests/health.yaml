apiVersion: v1
kind: Pod
metadata:
  name: {{ include "agentstate.fullname" . }}-test
  labels:
    # Not the labels of the nodes, so that the services don't select this pod.
    app.kubernetes.io/name: {{ include "agentstate.name" . }}-test
    app.kubernetes.io/instance: {{ .Release.Name }}
  annotations:
    helm.sh/hook: test
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  restartPolicy: Never
  automountServiceAccountToken: false
  {{- with .Values.imagePullSecrets }}
  imagePullSecrets: {{- toYaml . | nindent 4 }}
  {{- end }}
  securityContext: {{- toYaml .Values.podSecurityContext | nindent 4 }}
  containers:
    - name: ready
      image: {{ include "agentstate.image" . }}
      securityContext: {{- toYaml .Values.securityContext | nindent 8 }}
      # Checks only the status and not the server's certificate.
      command: ["node", "/app/bin/agentstate", "health", "--ready"]
      env:
        - { name: HTTP_HOST, value: {{ include "agentstate.headless" . }} }
        {{- if .Values.tls.enabled }}
        - { name: TLS_CERT_PATH, value: "on" }
        {{- end }}
