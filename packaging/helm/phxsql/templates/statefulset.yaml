{{- $name := include "phxsql.name" . -}}
{{/* 'helm upgrade --reuse-values' lacks the defaults that an earlier chart did not have. */ -}}
{{- $identity := .Values.backup.webIdentity | default dict -}}
{{- $staging := .Values.backup.staging | default dict -}}
{{- $sql := .Values.bootstrap.sql | default dict -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "phxsql.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-admin
  replicas: {{ ternary 0 (int .Values.replicas) .Values.recover.enabled }}
  # No member is ready without a quorum, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "phxsql.selector" . | nindent 6 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size | quote }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- if include "phxsql.keyDir" . }}
    - metadata: {name: keys}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.encryption.size | default "1Gi" | quote }}}}
        {{- with .Values.encryption.className }}
        storageClassName: {{ quote . }}
        {{- end }}
    {{- end }}
  template:
    metadata:
      labels: {{- merge (include "phxsql.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "phxsql.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds | default 3600 | int }}
      topologySpreadConstraints:
        {{- range $key, $policy := dict "kubernetes.io/hostname" .Values.spread.nodes "topology.kubernetes.io/zone" .Values.spread.zones }}
        - topologyKey: {{ $key }}
          maxSkew: 1
          whenUnsatisfiable: {{ $policy }}
          {{- if and (eq $key "kubernetes.io/hostname") (eq $policy "DoNotSchedule") (not (include "phxsql.colocated" $)) }}
          # Without it, the skew counts only the available nodes, and two members could share one.
          minDomains: 3
          {{- end }}
          nodeTaintsPolicy: Honor
          labelSelector:
            matchLabels: {{- include "phxsql.selector" $ | nindent 14 }}
        {{- end }}
      {{- if or .Values.extraInitContainers (include "phxsql.adoptArgs" .) }}
      initContainers:
        {{- range .Values.extraInitContainers }}
        - {{ toJson . }}
        {{- end }}
      {{- end }}
      {{- with include "phxsql.adoptArgs" . }}
        # It changes nothing on a volume that is empty or already belongs to this pod.
        - {{ include "phxsql.container" $ | replace "name: phxsql\n" "name: adopt\n" | nindent 10 | trim }}
          args: {{ . }}
          envFrom: [{configMapRef: {name: {{ $name }}}}]
          env:
            {{- with include "phxsql.keyDir" $ }}
            - {name: PHXSQL_ENCRYPTION_KEY_DIR, value: {{ quote . }}}
            {{- end }}
            - name: POD_INDEX
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
          resources: {{ include "phxsql.resources" $ }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/phxsql}
            {{- with include "phxsql.keyDir" $ }}
            - {name: keys, mountPath: {{ quote . }}}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
            - {name: secret, mountPath: /etc/phxsql, readOnly: true}
      {{- end }}
      containers:
        - {{ include "phxsql.container" . | nindent 10 | trim }}
          args: [server]
          envFrom:
            - configMapRef: {name: {{ $name }}}
            - configMapRef: {name: {{ $name }}-creation}
            {{- with .Values.backup.credentialsSecret }}
            - secretRef: {name: {{ quote . }}}
            {{- end }}
            {{- range .Values.extraEnvFrom }}
            - {{ toJson . }}
            {{- end }}
          env:
            {{- include "phxsql.env" . | trim | nindent 12 }}
            {{- with .Values.zoneLabel }}
            - name: PHXSQL_NODE_ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ . }}']"}}
            {{- end }}
            {{- if $identity.stsEndpoint }}
            - {name: AWS_ENDPOINT_URL_STS, value: {{ quote $identity.stsEndpoint }}}
            - {name: AWS_ROLE_ARN, value: {{ $identity.roleArn | default "" | quote }}}
            - {name: AWS_WEB_IDENTITY_TOKEN_FILE, value: /etc/phxsql-identity/token}
            {{- end }}
            {{- if .Values.backup.podIdentity }}
            - {name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/phxsql-role/credentials}
            {{- end }}
            {{- if $staging.size }}
            - {name: PHXSQL_BACKUP_STAGING_DIR, value: /var/lib/phxsql-staging}
            {{- end }}
            {{- if .Values.backup.caConfigMap }}
            - {name: SSL_CERT_DIR, value: /etc/phxsql-ca}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: rw, containerPort: 3306}
            - {name: ro, containerPort: 3307}
            - {name: peer, containerPort: 3308}
            - {name: admin, containerPort: 3309}
            {{- if .Values.service.split }}
            - {name: split, containerPort: 3305}
            {{- end }}
          resources: {{ include "phxsql.resources" . }}
          # A node verifies its whole log before it responds.
          startupProbe:
            httpGet: {path: /livez, port: admin, scheme: HTTPS}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 3600
          livenessProbe:
            httpGet: {path: /livez, port: admin, scheme: HTTPS}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # The threshold outlasts a failover, during which no member is ready.
          readinessProbe:
            httpGet: {path: "/readyz?port=combined", port: admin, scheme: HTTPS}
            periodSeconds: 1
            timeoutSeconds: 3
            failureThreshold: 5
          # The Services must stop sending new clients before the node closes its ports.
          lifecycle: {preStop: {sleep: {seconds: 3}}}
          volumeMounts:
            - {name: data, mountPath: /var/lib/phxsql}
            {{- with include "phxsql.keyDir" $ }}
            - {name: keys, mountPath: {{ quote . }}}
            {{- end }}
            - {name: tmp, mountPath: /tmp}
            - {name: secret, mountPath: /etc/phxsql, readOnly: true}
            {{- if .Values.tls.existingSecret }}
            - {name: tls, mountPath: /etc/phxsql-tls, readOnly: true}
            {{- end }}
            {{- if .Values.bootstrap.restore.keySecret }}
            - {name: restore, mountPath: /etc/phxsql-restore, readOnly: true}
            {{- end }}
            {{- if $identity.stsEndpoint }}
            - {name: identity, mountPath: /etc/phxsql-identity, readOnly: true}
            {{- end }}
            {{- if .Values.backup.podIdentity }}
            - {name: role, mountPath: /etc/phxsql-role, readOnly: true}
            {{- end }}
            {{- if $staging.size }}
            - {name: staging, mountPath: /var/lib/phxsql-staging}
            {{- end }}
            {{- if .Values.backup.caConfigMap }}
            - {name: ca, mountPath: /etc/phxsql-ca, readOnly: true}
            {{- end }}
            {{- if include "phxsql.sqlFile" . }}
            - {name: sql, mountPath: /etc/phxsql-sql, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
        {{- range .Values.extraContainers }}
        - {{ toJson . }}
        {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {{ include "phxsql.secretVolume" . }}
        {{- with .Values.tls.existingSecret }}
        - {name: tls, secret: {secretName: {{ quote . }}, defaultMode: 288}}
        {{- end }}
        {{- with .Values.bootstrap.restore.keySecret }}
        # Optional, so that the key can be deleted after the restore.
        - {name: restore, secret: {secretName: {{ quote . }}, defaultMode: 288, optional: true}}
        {{- end }}
        {{- if $identity.stsEndpoint }}
        - name: identity
          projected:
            sources:
              - serviceAccountToken: {path: token, expirationSeconds: 3600, audience: {{ $identity.audience | default "sts.amazonaws.com" | quote }}}
        {{- end }}
        {{- if .Values.backup.podIdentity }}
        - {name: role, configMap: {name: {{ $name }}-role}}
        {{- end }}
        {{- if $staging.size }}
        - name: staging
          ephemeral:
            volumeClaimTemplate:
              spec:
                accessModes: [ReadWriteOnce]
                resources: {requests: {storage: {{ quote $staging.size }}}}
                {{- with $staging.className }}
                storageClassName: {{ quote . }}
                {{- end }}
        {{- end }}
        {{- with .Values.backup.caConfigMap }}
        - {name: ca, configMap: {name: {{ quote . }}}}
        {{- end }}
        {{- /* Optional, so that the file can be deleted once it has run. Without it, no cluster is created. */}}
        {{- with $sql.secret }}
        - {name: sql, secret: {secretName: {{ quote . }}, defaultMode: 288, optional: true}}
        {{- end }}
        {{- with $sql.configMap }}
        - {name: sql, configMap: {name: {{ quote . }}, optional: true}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
