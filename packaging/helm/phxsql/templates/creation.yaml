{{- $name := printf "%s-creation" (include "phxsql.name" .) -}}
{{- $create := toString .Values.bootstrap.create -}}
{{- $restore := .Values.bootstrap.restore | toJson | sha256sum -}}
{{- $until := "1970-01-01T00:00:00Z" -}}
{{- if eq $create "true" -}}
{{- $until = "9999-01-01T00:00:00Z" -}}
{{- else if eq $create "auto" -}}
{{- $before := lookup "v1" "ConfigMap" .Release.Namespace $name -}}
{{- $kept := dig "data" "PHXSQL_BOOTSTRAP_CREATE_UNTIL" "" $before -}}
{{- $restores := and .Values.bootstrap.restore.from (ne $restore (dig "metadata" "annotations" "checksum/restore" "" $before)) -}}
{{- /*
For a tool that only renders the chart, each rendering is an installation, and every lookup is empty.
The last lookup needs more privileges, and runs only if the release's namespace does not exist yet.
*/ -}}
{{- $connected := or $before (lookup "v1" "ConfigMap" .Release.Namespace "kube-root-ca.crt") (lookup "v1" "Namespace" "" "kube-system") -}}
{{- if and $connected (or .Release.IsInstall $restores) -}}
{{- $until = dateInZone "2006-01-02T15:04:05Z" (dateModify "1h" now) "UTC" -}}
{{- else if and $kept (not (hasPrefix "9999" $kept)) -}}
{{- $until = $kept -}}
{{- end -}}
{{- else if ne $create "false" -}}
{{- $until = $create -}}
{{- end -}}
# After this time, pods whose volumes are all empty wait instead of creating a cluster.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "phxsql.labels" . | nindent 4 }}
  annotations:
    checksum/restore: {{ quote $restore }}
data:
  PHXSQL_BOOTSTRAP_CREATE_UNTIL: {{ quote $until }}
