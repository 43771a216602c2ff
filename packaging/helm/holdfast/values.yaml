# group: every pod holds all the data, and clients see one ordinary server.
# cluster: the data is spread over the pods, and three small coordinator pods are added. Database 0
# is then spread over all shards, and each other database is on one.
# A release keeps its mode. `helm get notes RELEASE` shows how to copy a group into a cluster.
mode: group

# Pods that hold data: 3 or 5 in a group, 3 or more in a cluster.
# Read `helm get notes RELEASE` before you lower this.
replicas: 3

# Pods whose volumes are all empty wait, in case the true volumes are missing. So a job lets a new
# release begin, by running `holdfast found` once. Empty: there is a job if Helm sees that the
# release is new. Tools that use `helm template`, such as Argo CD, cannot see that. There, run the
# command yourself, or set this to true for the first sync only, because later ones could run the
# job again. Set it to false for an image of 0.1 or 0.2 whose tag does not begin with that version.
found:

# Whether the pods and the service have port 26379, which is a Sentinel, and port 6381, which looks
# like a replica. Empty: a new release has them, and an upgrade changes nothing. Tools that use
# `helm template` take every release for new, so set false there to keep the ports closed.
sentinel:

image:
  repository: holdfast  # build it with `make image` and push it to your registry
  tag: ""               # empty: the chart's appVersion; give each build its own tag
  pullPolicy: IfNotPresent
imagePullSecrets: []

# A secret with the keys `password` (for clients), `link-secret` (between the pods) and
# `http-password` (for the dashboard and Prometheus, which otherwise need `password`).
# While you change the first two, `previous-password` and `previous-link-secret` have the old ones.
# Empty: the chart makes one and keeps it. Tools that use `helm template`, such as Argo CD, would
# make a new one each time, so the chart refuses them without this value.
existingSecret: ""

# A secret with tls.crt, tls.key and ca.crt, as cert-manager makes it. The certificate must be valid
# for both server and client authentication, and name *.NAME-pods.NAMESPACE.svc.cluster.local. With
# it, clients and pods must use TLS.
tlsSecret: ""

# Any option of `holdfast reference` except those that the chart depends on, for example:
#   settings: {memory: {limit: 60%, policy: allkeys-lru}, log: {format: json}}
# Coordinators get only tls.*, log.*, resp.plain and the options of cluster.* that concern them.
#
# `holdfast init` also sets the options below. They suit a new release, and are off here because an
# upgrade must not change what running clients see.
#   gateway.standalone: true  # a cluster appears as one plain server
# With tlsSecret:
#   tls.check_names: false    # the certificate need not name the pods
#   tls.replication: false    # REPLICAOF and MIGRATE reach a Redis without TLS
#   http.console: remote      # the console works through an ingress ...
#   http.hosts: [db.example]  # ... that has this name; a cluster also needs coordinators.console
settings: {}

# Further variables for the pods that hold data, such as HOLDFAST_SOURCE_PASSWORD from a secret.
extraEnv: []

storage:
  size: 8Gi      # the log takes 1 GiB of it
  className: ""  # empty: the default class

# Data may use 50% of the memory limit. Values that do not fit are read from the volume.
resources:
  requests: {cpu: 250m, memory: 1Gi}
  limits: {memory: 1Gi}

coordinators:  # only in a cluster
  storage: {size: 1Gi, className: ""}
  resources:
    requests: {cpu: 50m, memory: 128Mi}
    limits: {memory: 256Mi}
  # Whether they get http.console and http.hosts of `settings` too. They serve a cluster's dashboard.
  console: false

# A continuous backup, made by one more pod.
backup:
  to: ""                  # s3://BUCKET/PATH or rclone:REMOTE:PATH; empty: no backup
  keep: 7d                # how far back a restore can go
  secret: ""              # a secret whose keys are variables, such as AWS_ACCESS_KEY_ID
  serviceAccountName: ""  # for a cloud that gives its keys to service accounts
  resources:
    requests: {cpu: 100m, memory: 256Mi}
    limits: {memory: 1Gi}

service:
  type: ClusterIP
  port: 6379
  annotations: {}

# A rolling update waits this long after each pod. Keep it at or above the time for which your DNS
# caches names (CoreDNS: 30 s), so that all pods know the new address before the next pod stops.
minReadySeconds: 30

# RollingUpdate: an upgrade restarts the pods one by one, and is refused while that could stop a
# second pod. OnDelete: a pod gets the new values only when you delete it. To switch an existing
# release to OnDelete with Helm 4, add --server-side=false.
updateStrategy: RollingUpdate

clusterDomain: cluster.local
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []

# Pods prefer separate nodes and zones, but share a node if they must. To forbid that, add a
# required podAntiAffinity here.
affinity: {}

# Any user will do. OpenShift picks its own: set runAsUser, runAsGroup and fsGroup to null there.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
