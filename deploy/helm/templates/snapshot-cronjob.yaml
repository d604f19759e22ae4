{{- if (.Values.snapshots).enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "agentstate.fullname" . }}-snapshot
  labels: {{- include "agentstate.labels" . | nindent 4 }}
spec:
  schedule: {{ .Values.snapshots.schedule | quote }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A busy node with a full volume can write for an hour. A snapshot that stalls fails much earlier.
      activeDeadlineSeconds: 21600
      template:
        metadata:
          labels:
            app.kubernetes.io/name: {{ include "agentstate.name" . }}-snapshot
            app.kubernetes.io/instance: {{ .Release.Name }}
        spec:
          restartPolicy: Never
          serviceAccountName: {{ include "agentstate.serviceAccountName" . }}
          automountServiceAccountToken: false
          securityContext: {{- toYaml (omit .Values.podSecurityContext "fsGroup" "fsGroupChangePolicy") | nindent 12 }}
          {{- with .Values.imagePullSecrets }}
          imagePullSecrets: {{- toYaml . | nindent 12 }}
          {{- end }}
          containers:
            - name: snapshot
              image: "{{ .Values.snapshots.image.repository | default .Values.image.repository }}:{{ .Values.snapshots.image.tag | default .Values.image.tag | default .Chart.AppVersion }}"
              securityContext: {{- toYaml .Values.securityContext | nindent 16 }}
              # Mints a token for this one request.
              command:
                - /bin/sh
                - -ec
                - |
                  export AGENTSTATE_TOKEN="$(node /app/bin/agentstate token mint --ns admin://global --ops ADMIN --ttl 30m)"
                  exec node -e 'fetch(process.env.AGENTSTATE_ENDPOINT + "/admin/snapshot?digests=false", { method: "POST", headers: { "snapshot-kind": "scheduled", authorization: "Bearer " + process.env.AGENTSTATE_TOKEN } })
                    .then(async (response) => { console.log(await response.text()); process.exit(response.ok ? 0 : 1); })'
              env:
                - name: AGENTSTATE_ENDPOINT
                  {{- if or (eq .Values.service.type "ClusterIP") .Values.service.adminPort }}
                  value: {{ include "agentstate.scheme" . }}://{{ include "agentstate.fullname" . }}.{{ .Release.Namespace }}.svc:{{ .Values.service.adminPort | default 9090 }}
                  {{- else }}
                  value: {{ include "agentstate.scheme" . }}://{{ include "agentstate.fullname" . }}-0.{{ include "agentstate.headless" . }}.{{ .Release.Namespace }}.svc:9090
                  {{- end }}
                {{- range $variable, $value := pick .Values.env "CAP_ISSUER" "CAP_AUDIENCE" }}
                - { name: {{ $variable }}, value: {{ $value | quote }} }
                {{- end }}
                {{- range $key := list "CAP_KEY_ACTIVE_ID" "CAP_KEY_ACTIVE" }}
                - name: {{ $key }}
                  valueFrom:
                    secretKeyRef:
                      name: {{ include "agentstate.secretName" $ }}
                      key: {{ $key }}
                {{- end }}
                {{- if .Values.tls.enabled }}
                - name: NODE_EXTRA_CA_CERTS
                  value: /tls/ca.crt
                {{- end }}
              resources: {{- toYaml .Values.snapshots.resources | nindent 16 }}
              {{- if .Values.tls.enabled }}
              volumeMounts:
                - { name: tls, mountPath: /tls, readOnly: true }
              {{- end }}
          {{- if .Values.tls.enabled }}
          volumes:
            - name: tls
              secret:
                secretName: {{ include "agentstate.tlsSecretName" . }}
          {{- end }}
{{- end }}
