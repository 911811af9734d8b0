{{- if .Values.backup.podIdentity }}
{{- if or .Values.backup.credentialsSecret (dig "webIdentity" "stsEndpoint" "" .Values.backup) }}
{{- fail "backup.podIdentity excludes backup.credentialsSecret and backup.webIdentity" }}
{{- end }}
# The credentials file only requests the role. EKS adds the agent's address and a token to the pods.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "phxsql.name" . }}-role
  labels: {{- include "phxsql.labels" . | nindent 4 }}
data:
  credentials: credential_source = EcsContainer
{{- end }}
