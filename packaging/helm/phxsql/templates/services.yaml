{{- $name := include "phxsql.name" . }}
{{- $ports := dict "" "rw" "-read" "ro" }}
{{- if .Values.service.split }}
{{- $_ := set $ports "-split" "split" }}
{{- end }}
{{- range $suffix, $port := $ports }}
{{- $own := dig (trimPrefix "-" $suffix | default "write") dict ($.Values.service.overrides | default dict) }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}{{ $suffix }}
  labels: {{- include "phxsql.labels" $ | nindent 4 }}
  {{- with mergeOverwrite (dict) ($.Values.service.annotations | default dict) ($own.annotations | default dict) }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ $own.type | default $.Values.service.type }}
  selector: {{- include "phxsql.selector" $ | nindent 4 }}
  ports: [{name: mysql, port: 3306, targetPort: {{ $port }}}]
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-admin
  labels: {{- include "phxsql.labels" . | nindent 4 }}
spec:
  selector: {{- include "phxsql.selector" . | nindent 4 }}
  ports: [{name: admin, port: 3309}]
{{- range $i := until (int .Values.replicas) }}
---
# A member's address survives its pod, so no DNS cache is ever outdated.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-{{ $i }}
  labels: {{- include "phxsql.labels" $ | nindent 4 }}
spec:
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: {{ $name }}-{{ $i }}
  ports:
    - {name: rw, port: 3306}
    - {name: ro, port: 3307}
    - {name: peer, port: 3308}
    - {name: admin, port: 3309}
    {{- if $.Values.service.split }}
    - {name: split, port: 3305}
    {{- end }}
{{- end }}
