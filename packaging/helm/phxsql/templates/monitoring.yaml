{{- $name := include "phxsql.name" . }}
{{- $labels := merge (include "phxsql.labels" . | fromYaml) .Values.metrics.labels }}
{{- if .Values.metrics.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "phxsql.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - {port: admin, scheme: https, tlsConfig: {insecureSkipVerify: true}}
{{- end }}
{{- if .Values.metrics.alerts }}
---
# The job of a PodMonitor is NAMESPACE/NAME. The namespace matcher gives absent() the label by which
# an AlertmanagerConfig routes alerts.
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  labels: {{ toJson $labels }}
spec:
  {{- .Files.Get "rules.yml" | replace `job="phxsql"` (printf `job="%s/%s",namespace="%s"` .Release.Namespace $name .Release.Namespace) | nindent 2 }}
{{- end }}
