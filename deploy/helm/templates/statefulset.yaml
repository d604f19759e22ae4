apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "agentstate.fullname" . }}
  labels: {{- include "agentstate.labels" . | nindent 4 }}
spec:
  replicas: {{ .Values.replicaCount }}
  serviceName: {{ include "agentstate.headless" . }}
  # The cluster forms only when all initial members are running, so starting them one by one would block.
  podManagementPolicy: Parallel
  updateStrategy:
    type: RollingUpdate
  {{- if and .Values.persistence.enabled .Values.persistence.retentionPolicy }}
  persistentVolumeClaimRetentionPolicy: {{- toYaml .Values.persistence.retentionPolicy | nindent 4 }}
  {{- end }}
  selector:
    matchLabels: {{- include "agentstate.selectorLabels" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "agentstate.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include (print $.Template.BasePath "/configmap.yaml") . | sha256sum }}
        {{- if .Values.monitoring.prometheus.scrape }}
        prometheus.io/scrape: "true"
        prometheus.io/port: "9090"
        prometheus.io/path: /metrics
        prometheus.io/scheme: {{ include "agentstate.scheme" . }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      serviceAccountName: {{ include "agentstate.serviceAccountName" . }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default (add .Values.preStopSeconds 30) }}
      securityContext: {{- toYaml .Values.podSecurityContext | nindent 8 }}
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      containers:
        - name: agentstate
          image: {{ include "agentstate.image" . }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{- toYaml .Values.securityContext | nindent 12 }}
          command: ["/bin/sh", "/config/start.sh"]
          env:
            - name: NODE_ID
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            # As files, so that changed signing keys apply without a restart.
            {{- range $key := empty (.Values.oidc).only | ternary (keys .Values.secrets) (list "CLUSTER_SECRET") | sortAlpha }}
            - { name: {{ $key }}_FILE, value: /keys/{{ $key }} }
            {{- end }}
            {{- with .Values.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          envFrom:
            - configMapRef:
                name: {{ include "agentstate.fullname" . }}
          ports:
            - name: api
              containerPort: 8080
            - name: admin
              containerPort: 9090
            - name: peer
              containerPort: 7400
          # A starting node responds within seconds, even while it waits for other nodes. Replaying a large log takes
          # longer.
          startupProbe:
            httpGet: { path: /health, port: admin, scheme: {{ include "agentstate.scheme" . | upper }} }
            periodSeconds: 5
            failureThreshold: 120
          # /health checks only the process, because restarting a node doesn't restore a lost quorum.
          livenessProbe:
            httpGet: { path: /health, port: admin, scheme: {{ include "agentstate.scheme" . | upper }} }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: { path: /ready, port: admin, scheme: {{ include "agentstate.scheme" . | upper }} }
            periodSeconds: 3
            timeoutSeconds: 3
            failureThreshold: 1
          lifecycle:
            preStop:
              exec:
                # On SIGUSR2 the node transfers its leadership and /ready returns 503. It still serves incoming
                # requests.
                command: ["/bin/sh", "-c", "kill -USR2 1 && sleep {{ .Values.preStopSeconds }}"]
          resources: {{- toYaml .Values.resources | nindent 12 }}
          volumeMounts:
            - name: data
              mountPath: /data
            # For commands such as `backup list --verify`; the root file system is read-only.
            - name: tmp
              mountPath: /tmp
            - name: config
              mountPath: /config
              readOnly: true
            - name: keys
              mountPath: /keys
              readOnly: true
            {{- if .Values.tls.enabled }}
            - name: tls
              mountPath: /tls
              readOnly: true
            {{- end }}
            {{- if .Values.peerTls.enabled }}
            - name: peer-tls
              mountPath: /peer-tls
              readOnly: true
            {{- end }}
      volumes:
        - name: config
          configMap:
            name: {{ include "agentstate.fullname" . }}-scripts
        - name: tmp
          emptyDir: {}
        - name: keys
          projected:
            defaultMode: 0440
            # Files of the second source replace those of the first.
            sources:
              - configMap:
                  name: {{ include "agentstate.fullname" . }}-unset-keys
              - secret:
                  name: {{ include "agentstate.secretName" . }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ include "agentstate.tlsSecretName" . }}
            defaultMode: 0440
        {{- end }}
        {{- if .Values.peerTls.enabled }}
        - name: peer-tls
          secret:
            secretName: {{ include "agentstate.peerTlsSecretName" . }}
            defaultMode: 0440
        {{- end }}
        {{- if not .Values.persistence.enabled }}
        - name: data
          emptyDir: {}
        {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{- toYaml . | nindent 8 }}
      {{- end }}
      {{- if .Values.affinity }}
      affinity: {{- toYaml .Values.affinity | nindent 8 }}
      {{- else if .Values.podAntiAffinity }}
      {{- $selector := dict "matchLabels" (include "agentstate.selectorLabels" . | fromYaml) }}
      {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector | toJson }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.podAntiAffinity "hard" }}
          requiredDuringSchedulingIgnoredDuringExecution: [{{ $term }}]
          {{- else }}
          preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 100, podAffinityTerm: {{ $term }} }]
          {{- end }}
      {{- end }}
      {{- with .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- range . }}
        - {{- toYaml . | nindent 10 }}
          labelSelector:
            matchLabels: {{- include "agentstate.selectorLabels" $ | nindent 14 }}
        {{- end }}
      {{- end }}
  {{- if .Values.persistence.enabled }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
        labels: {{- include "agentstate.selectorLabels" . | nindent 10 }}
      spec:
        accessModes: {{ .Values.persistence.accessModes | default (list "ReadWriteOnce") | toJson }}
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests:
            storage: {{ .Values.persistence.size }}
  {{- end }}
