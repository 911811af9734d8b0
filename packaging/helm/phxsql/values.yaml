# docs/deploy/kubernetes.md explains these values.

# Number of members. Change it with 'helm upgrade', never with 'kubectl scale'.
replicas: 3

# The image from 'make image', in a registry of yours.
image:
  repository: phxsql
  # If empty, the version of the chart.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# Prefix of all names. If empty, the release name, followed by "-phxsql" unless it contains that.
fullnameOverride: ""

auth:
  # The first client account, an administrator.
  user: app
  # Secret with the keys "cluster.secret" and "password". If empty, the chart generates one.
  existingSecret: ""

bootstrap:
  # Create or restore a cluster when all volumes are empty: true, false, a time until which that is
  # allowed, such as "2026-12-18T11:00:00Z", or auto. That allows it for an hour after "helm install"
  # or a change of the values under "restore", but never if a tool only renders the chart.
  create: auto
  # An SQL file that auth.user runs once in a new cluster, but not in a restored one. Name either
  # a Secret or a ConfigMap.
  sql:
    secret: ""
    configMap: ""
    key: init.sql
  # Restore a new cluster from a backup.
  restore:
    from: ""
    # Secret whose key "backup.key" is the secret key of the backups.
    keySecret: ""
    # Such as "2026-12-18T10:42:07Z". If empty, the latest point in time.
    at: ""
    # Needed if the target holds the backups of several clusters. ID.NUMBER selects a timeline.
    cluster: ""

backup:
  # Such as "s3://BUCKET/FOLDER". If empty, backups are disabled.
  target: ""
  # From 'phxsql backup key', or "none".
  publicKey: ""
  # Secret with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, also used for a restore.
  credentialsSecret: ""
  # Use the role of the service account's EKS Pod Identity association instead of that Secret.
  podIdentity: false
  # Short-lived credentials instead of that Secret, from a token of the pods' service account.
  webIdentity:
    # Address of the token service (STS). If empty, no token is mounted or sent.
    stsEndpoint: ""
    roleArn: ""
    audience: sts.amazonaws.com
  # A volume of each pod for staging full backups and for test restores; it needs the size of the
  # data. If the size is empty, they use the data volume.
  staging:
    size: ""
    className: ""
  # ConfigMap with further CA certificates for the object store, in PEM.
  caConfigMap: ""

tls:
  # Refuse clients that do not use TLS.
  required: false
  # Secret of type kubernetes.io/tls. If empty, the cluster's own CA issues the certificates.
  existingSecret: ""

# Further configuration keys by section, such as {proxy: {reads: fresh}}.
config:
  proxy:
    # Where the container runtime hides client addresses from MySQL, "enforce" admits clients only to accounts
    # for the host '%'. With "ignore", every client counts as localhost.
    account_hosts: enforce
# Options of mysqld, such as {long_query_time: 0.5}.
mysqld: {}

# The memory limit sizes the buffer pool. It must be at least 1Gi, and is the default request.
resources:
  requests: {cpu: 500m}
  limits: {memory: 2Gi}

storage:
  size: 20Gi
  # If empty, the default class.
  className: ""

# Encryption at rest. Each pod gets a second volume, for its keys. It cannot be turned off again.
encryption:
  enabled: false
  size: 1Gi
  # Choose a class whose disks and snapshots are kept apart from the data. If empty, the default class.
  className: ""

# The Services for writes, for reads and for splitting.
service:
  # These two apply to all three Services.
  type: ClusterIP
  annotations: {}
  # The type and further annotations of one Service: write, read or split. A host name or a fixed
  # address belongs here, such as {write: {type: LoadBalancer, annotations: {KEY: VALUE}}}.
  overrides: {}
  # Add the Service NAME-split, which runs reads on followers. Set it to false with the image of a
  # release that has no splitting port.
  split: true

# What the scheduler does if it cannot spread the members evenly: DoNotSchedule or ScheduleAnyway.
# DoNotSchedule needs three nodes. For an evaluation on fewer, set nodes to ScheduleAnyway.
spread:
  nodes: DoNotSchedule
  zones: ScheduleAnyway

# Label of the pods that becomes node.zone. Kubernetes 1.35 and later copy
# topology.kubernetes.io/zone from the node. If empty, the members have no zones.
zoneLabel: ""

disruptionBudget:
  enabled: true

# Both need the Prometheus Operator.
metrics:
  podMonitor: false
  alerts: false
  labels: {}

# Recovery from the loss of a majority of the volumes. While it is enabled, all members are stopped.
recover:
  enabled: false
  # Ordinal of the pod whose volume has survived.
  ordinal: 0
  # Without these two, the Job only reports what would be lost.
  abandonCluster: ""
  lost: []

# For volumes that are copies of another cluster's: turn them into a separate cluster.
fork:
  # ID of the original cluster.
  from: ""
  # Ordinal of the pod whose copy provides the data.
  ordinal: 0

# For volumes of a release that was uninstalled: continue its cluster under this release's names.
move:
  # Its namespace and the name of its StatefulSet. Set those that have changed.
  fromNamespace: ""
  fromName: ""

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}

securityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}

# An upper limit: a pod ends as soon as its clients have left and mysqld has shut down, or makes no progress.
terminationGracePeriodSeconds: 3600

serviceAccountName: ""
priorityClassName: ""
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
affinity: {}

# Additions to the members' pods, in the syntax of Kubernetes. The variables and mounts go to the
# container "phxsql". The Job that checks an upgrade gets them and the volumes, but not the containers.
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
extraInitContainers: []
