# docs/operate/kubernetes-values.md explains each of these.

# "make image" builds it. Push it to a registry that your nodes reach.
# Give a new database the newest PostgreSQL, as in pgraft:1.4-pg18. This default stays at 15, because releases
# that rely on it need that major release for their data.
image: pgraft:1.4-pg15
imagePullPolicy: IfNotPresent
imagePullSecrets: []

# The names of all objects begin with this. Default: RELEASE-pgraft. It cannot be changed later.
fullnameOverride: ""
clusterDomain: cluster.local

# Servers that vote, and can become the primary.
members: 3
resources: {}
storage:
  size: 8Gi
  className: ""

# Further variables of the servers, such as POSTGRES_INITDB_ARGS.
env: []

# Further parts of the servers' pods. "pooler" and "witness" take the same five values for theirs.
serviceAccountName: ""
extraVolumes: []
extraVolumeMounts: []
extraContainers: []
initContainers: []

# A vote without a database, for an even number of members.
witness:
  enabled: false
  resources: {}

# Servers that only serve reads.
readReplicas: 0

pooler:
  # Those behind the Service for writes, and behind the Service for reads.
  count: 2
  readCount: 1
  # session or transaction
  mode: session
  # PgBouncer's settings, such as default_pool_size.
  settings: {}
  # Default: the members' image. A pooler that restarts disconnects its clients.
  image: ""
  resources: {}

service:
  type: ClusterIP
  port: 5432
  # With 0, Kubernetes chooses them.
  nodePort: 0
  readNodePort: 0
  loadBalancerSourceRanges: []
  loadBalancerClass: ""
  externalTrafficPolicy: ""
  annotations: {}
  # Those of the Service for reads, if it needs others.
  readAnnotations: {}

# Between clients and the two Services.
tls:
  # A Secret with tls.crt and tls.key. Without one, each pooler has a self-signed certificate.
  secret: ""
  required: false

# Settings of all servers, and the rules of failover, as "pgraft config set" takes them.
settings: {}

# Lines of pg_hba.conf. Without any, every role logs in from everywhere with its password.
loginRules: []

# Created if they are missing. The password is in the Secret.
application:
  database: app
  user: app

# A superuser runs this once, in the application's database, when the cluster begins.
initSql: ""

# A Secret of your own with the keys secret, postgres-password and app-password. "helm template" needs it.
existingSecret: ""

backups:
  # s3://BUCKET/PATH, gs://BUCKET/PATH, azure://CONTAINER/PATH, or a directory below /backups.
  repo: ""
  every: 1d
  # In place of "every": cron's five fields, such as "30 2 * * *", and their zone (UTC unless it is named).
  schedule: ""
  timeZone: ""
  keep: 14d
  # How often a restore is tested, or "never". A new set-up has 30d.
  verifyEvery: ""
  # "on" makes backups parallel that release 1.3 has set up.
  tuning: ""
  # Another place, or "none" to end it. The options describe both places, as repo1-... and repo2-...
  secondRepo: ""
  # A Secret whose key "options" has pgBackRest's options, such as the keys of a bucket.
  optionsSecret: ""
  # A claim that all servers can mount at once. It is mounted at /backups.
  existingClaim: ""

# Where a cluster that has no data begins from, instead of an empty database.
restore:
  repo: ""
  to: ""
  # separate: a second cluster, which only reads that repository. take-over: the old cluster is gone.
  # Without it, the cluster is separate if backups.repo is another place, or the old one still writes.
  mode: ""
  optionsSecret: ""

# preferred: voters share a node or a zone if they must. required: they rather stay pending.
spread:
  nodes: preferred
  zones: preferred
# It is added to "spread". "pooler" and "witness" can have their own instead.
affinity: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Of all objects that the chart renders, such as the label by which Prometheus finds a PodMonitor.
labels: {}

# The user of PostgreSQL's official image. Set these to null where the platform assigns them.
podSecurityContext:
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999

disruptionBudget:
  enabled: true

networkPolicy:
  enabled: true
  # Entries of a NetworkPolicy's "from". Without any, every client may connect.
  clients: []
  scrapers: []

metrics:
  enabled: true
  # Needs the custom resources of the Prometheus operator.
  podMonitor: false
  # pgraft's alerts, for what the PodMonitor scrapes.
  rules: false
