{{/* The prefix of all names. Its limit leaves room for the suffixes of pods and Jobs. */}}
{{- define "phxsql.name" -}}
{{- $name := .Values.fullnameOverride | default (ternary .Release.Name (printf "%s-phxsql" .Release.Name) (contains "phxsql" .Release.Name)) -}}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,39}$" $name) -}}
{{- fail (printf "the name %s must begin with a letter, and have no dots and at most 40 characters: set fullnameOverride" $name) -}}
{{- end -}}
{{- $name -}}
{{- end -}}

{{- define "phxsql.secret" -}}
{{- .Values.auth.existingSecret | default (include "phxsql.name" .) -}}
{{- end -}}

{{/* The labels of the members' pods. Those of Jobs have another component. */}}
{{- define "phxsql.selector" -}}
app.kubernetes.io/name: phxsql
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: member
{{- end -}}

{{- define "phxsql.labels" -}}
app.kubernetes.io/name: phxsql
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end -}}

{{/* The hosts of all members: their Services. */}}
{{- define "phxsql.hosts" -}}
{{- range $i := until (int .Values.replicas) -}}
{{ if $i }},{{ end }}{{ include "phxsql.name" $ }}-{{ $i }}.{{ $.Release.Namespace }}.svc
{{- end -}}
{{- end -}}

{{/* The variables for all configuration keys except bootstrap.members. */}}
{{- define "phxsql.env" -}}
{{- $v := .Values -}}
{{- if regexMatch "^(root$|mysql[.]|phxsql)" $v.auth.user -}}
{{- fail (printf "auth.user is %s, which is a reserved account: choose another name, such as app" $v.auth.user) -}}
{{- end -}}
{{- $restore := $v.bootstrap.restore -}}
{{- $keys := dict
  "cluster_trust_secret" true
  "bootstrap_report_outdated" false
  "bootstrap_user" $v.auth.user
  "bootstrap_password_file" "/etc/phxsql/password"
  "bootstrap_sql_file" (include "phxsql.sqlFile" .)
  "bootstrap_restore_from" $restore.from
  "bootstrap_restore_key_file" (ternary "" "/etc/phxsql-restore/backup.key" (empty $restore.keySecret))
  "bootstrap_restore_at" $restore.at
  "bootstrap_restore_cluster" $restore.cluster
  "backup_target" $v.backup.target
  "backup_public_key" $v.backup.publicKey
  "encryption_key_dir" (include "phxsql.keyDir" .)
  "listen_split" (ternary "" ":3305" (empty $v.service.split))
  "proxy_require_tls" $v.tls.required
-}}
{{- if $v.tls.existingSecret -}}
{{- $_ := set $keys "proxy_tls_cert" "/etc/phxsql-tls/tls.crt" -}}
{{- $_ := set $keys "proxy_tls_key" "/etc/phxsql-tls/tls.key" -}}
{{- end -}}
{{- range $section, $values := $v.config -}}
{{- range $key, $value := $values -}}
{{- $_ := set $keys (printf "%s_%s" $section $key) $value -}}
{{- end -}}
{{- end -}}
{{- range $option, $value := $v.mysqld -}}
{{- $_ := set $keys (printf "engine_options_%s" $option) (ternary (ternary "ON" "OFF" (eq (toString $value) "true")) $value (kindIs "bool" $value)) -}}
{{- end -}}
{{- range $key, $value := $keys -}}
{{- $text := ternary (toString $value) (toJson $value) (kindIs "string" $value) -}}
{{- if or $text (hasPrefix "engine_options_" $key) }}
- {name: PHXSQL_{{ upper $key }}, value: {{ $text | replace "$" "$$" | quote }}}
{{- end -}}
{{- end -}}
{{- end -}}

{{/* The command that gives copied or moved volumes their identity, as a JSON list, or nothing. */}}
{{- define "phxsql.adoptArgs" -}}
{{- $name := include "phxsql.name" . -}}
{{- $fork := .Values.fork | default dict -}}
{{- $move := .Values.move | default dict -}}
{{- $moved := or $move.fromNamespace $move.fromName -}}
{{- if and $fork.from $moved -}}
{{- fail "fork and move exclude each other" -}}
{{- else if $fork.from -}}
{{- if ge (int $fork.ordinal) (int .Values.replicas) -}}
{{- fail "fork.ordinal must be less than replicas" -}}
{{- end -}}
{{- list "fork" "--cluster" $fork.from "--donor" (printf "%s-%d.%s.svc" $name (int $fork.ordinal) .Release.Namespace) | toJson -}}
{{- else if $moved -}}
{{- list "member" "move" "--former-host" (printf "%s-$(POD_INDEX).%s.svc" ($move.fromName | default $name) ($move.fromNamespace | default .Release.Namespace)) | toJson -}}
{{- end -}}
{{- end -}}

{{/* What the pods of members and of Jobs have in common. */}}
{{- define "phxsql.pod" -}}
enableServiceLinks: false
automountServiceAccountToken: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- range $key := list "serviceAccountName" "priorityClassName" "nodeSelector" "tolerations" "affinity" }}
{{- with get $.Values $key }}
{{ $key }}: {{ toJson . }}
{{- end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end -}}

{{- define "phxsql.container" -}}
name: phxsql
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext: {{ toJson .Values.securityContext }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end -}}

{{/* The mount point of the volume with a member's keys, or nothing. */}}
{{- define "phxsql.keyDir" -}}
{{- if (.Values.config.encryption).key_dir -}}
{{- fail "use encryption.enabled instead of config.encryption.key_dir: the keys need a volume" -}}
{{- else if (.Values.encryption).enabled -}}
/var/lib/phxsql-keys
{{- end -}}
{{- end -}}

{{/* The path of a new cluster's SQL file, or nothing. */}}
{{- define "phxsql.sqlFile" -}}
{{- $sql := .Values.bootstrap.sql | default dict -}}
{{- if and $sql.secret $sql.configMap -}}
{{- fail "bootstrap.sql.secret and bootstrap.sql.configMap exclude each other" -}}
{{- else if or $sql.secret $sql.configMap -}}
/etc/phxsql-sql/{{ $sql.key | default "init.sql" }}
{{- end -}}
{{- end -}}

{{/* The mode is 0440. */}}
{{- define "phxsql.secretVolume" -}}
{name: secret, secret: {secretName: {{ include "phxsql.secret" . | quote }}, defaultMode: 288}}
{{- end -}}

{{/*
The pod of a Job. It takes a dictionary of root and args. Optional are env, which gives it the
members' configuration with their extra variables and volumes, and ordinal, the member whose volume it mounts.
*/}}
{{- define "phxsql.jobPod" -}}
{{- $name := include "phxsql.name" .root -}}
{{- $extra := ternary .root.Values dict (hasKey . "env") -}}
metadata:
  labels: {{ merge (dict "app.kubernetes.io/component" "job") (include "phxsql.labels" .root | fromYaml) .root.Values.podLabels | toJson }}
spec:
  restartPolicy: Never
  {{- include "phxsql.pod" .root | nindent 2 }}
  containers:
    - {{ include "phxsql.container" .root | nindent 6 | trim }}
      args: {{ toJson .args }}
      envFrom:
        - configMapRef: {name: {{ $name }}}
        {{- range $extra.extraEnvFrom }}
        - {{ toJson . }}
        {{- end }}
      env:
        {{- if .env }}
        {{- include "phxsql.env" .root | trim | nindent 8 }}
        {{- else }}
        {{- with include "phxsql.keyDir" .root }}
        - {name: PHXSQL_ENCRYPTION_KEY_DIR, value: {{ quote . }}}
        {{- end }}
        {{- end }}
        {{- range $extra.extraEnv }}
        - {{ toJson . }}
        {{- end }}
      resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {memory: 512Mi}}
      volumeMounts:
        - {name: secret, mountPath: /etc/phxsql, readOnly: true}
        - {name: data, mountPath: /var/lib/phxsql}
        {{- with include "phxsql.keyDir" .root }}
        - {name: keys, mountPath: {{ quote . }}}
        {{- end }}
        - {name: tmp, mountPath: /tmp}
        {{- if and .env .root.Values.tls.existingSecret }}
        - {name: tls, mountPath: /etc/phxsql-tls, readOnly: true}
        {{- end }}
        {{- range $extra.extraVolumeMounts }}
        - {{ toJson . }}
        {{- end }}
  volumes:
    {{- range $extra.extraVolumes }}
    - {{ toJson . }}
    {{- end }}
    {{- if and .env .root.Values.tls.existingSecret }}
    - {name: tls, secret: {secretName: {{ quote .root.Values.tls.existingSecret }}, defaultMode: 288}}
    {{- end }}
    - {name: tmp, emptyDir: {}}
    - {{ include "phxsql.secretVolume" .root }}
    {{- range $volume := ternary (list "data") (list "data" "keys") (empty (include "phxsql.keyDir" .root)) }}
    {{- if hasKey $ "ordinal" }}
    - {name: {{ $volume }}, persistentVolumeClaim: {claimName: {{ $volume }}-{{ $name }}-{{ $.ordinal }}}}
    {{- else }}
    - {name: {{ $volume }}, emptyDir: {}}
    {{- end }}
    {{- end }}
{{- end -}}

{{/*
Not empty if an installed StatefulSet without minDomains has members that share one or two nodes.
Requiring three nodes would leave the first restarted member pending.
*/}}
{{- define "phxsql.colocated" -}}
{{- $name := include "phxsql.name" . -}}
{{- $set := lookup "apps/v1" "StatefulSet" .Release.Namespace $name -}}
{{- if and $set (not (contains "minDomains" (toJson $set.spec.template.spec.topologySpreadConstraints))) -}}
{{- $nodes := list -}}
{{- range $i := until (int $set.spec.replicas) -}}
{{- with dig "spec" "nodeName" "" (lookup "v1" "Pod" $.Release.Namespace (printf "%s-%d" $name $i)) -}}
{{- $nodes = append $nodes . -}}
{{- end -}}
{{- end -}}
{{- if lt (len (uniq $nodes)) (min 3 (len $nodes)) }}true{{ end -}}
{{- end -}}
{{- end -}}

{{/*
The members' resources. A member needs about 500 MiB, and a test restore starts a second mysqld.
The buffer pool is sized from the memory limit, so that is also the default request.
*/}}
{{- define "phxsql.resources" -}}
{{- $limit := dig "limits" "memory" "" (.Values.resources | default dict) | toString -}}
{{- $number := regexFind "^[0-9.]+(e[+]?[0-9]+)?" $limit -}}
{{- $unit := get (dict "" 1 "m" 1e-3 "k" 1e3 "Ki" 1024 "M" 1e6 "Mi" 1048576 "G" 1e9 "Gi" 1073741824) (trimPrefix $number $limit) -}}
{{- if and $number $unit (lt (mulf $number $unit) 1073741824.0) -}}
{{- fail (printf "resources.limits.memory is %s, but a member needs at least 1Gi" $limit) -}}
{{- end -}}
{{- $resources := .Values.resources -}}
{{- if $resources -}}
{{- $resources = deepCopy $resources -}}
{{- $_ := set $resources "requests" (merge (dict) ($resources.requests | default dict)) -}}
{{- if not (hasKey $resources.requests "memory") -}}
{{- $_ := set $resources.requests "memory" ($limit | default "2Gi") -}}
{{- end -}}
{{- end -}}
{{- toJson $resources -}}
{{- end -}}
