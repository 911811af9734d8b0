# A wrong setting fails the upgrade before any member is restarted or removed.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ include "phxsql.name" . }}-check
  labels: {{- include "phxsql.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade
    helm.sh/hook-weight: "-1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 270
  template:
    {{- include "phxsql.jobPod" (dict "root" . "args" (list "config" "check" "--running" "") "env" true) | nindent 4 }}
