{{- $name := printf "%s-creation" (include "phxsql.name" .) -}}
{{- $until := "" -}}
{{- if eq (toString .Values.bootstrap.create) "auto" -}}
{{- $kept := dig "data" "PHXSQL_BOOTSTRAP_CREATE_UNTIL" "" (lookup "v1" "ConfigMap" .Release.Namespace $name) -}}
{{- $until = ternary (dateInZone "2006-01-02T15:04:05Z" (dateModify "1h" now) "UTC") ($kept | default "1970-01-01T00:00:00Z") .Release.IsInstall -}}
{{- end -}}
# After this time, pods whose volumes are all empty wait instead of creating an empty cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "phxsql.labels" . | nindent 4 }}
data:
  PHXSQL_BOOTSTRAP_CREATE_UNTIL: {{ quote $until }}
