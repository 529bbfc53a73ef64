image:
  repository: sluice
  tag: ""            # default: the chart's appVersion
  pullPolicy: IfNotPresent

# Secrets for a private registry, such as [{ name: registry }].
imagePullSecrets: []

# The name of the StatefulSet and the service, which is NAME below. The default is that of the release. It cannot be changed later.
fullnameOverride: ""

# The single-node mode: one pod runs `sluice mirror`, which needs no Kafka. It does not use replicas, kafka and drainSeconds.
# If lake.url is a bucket, the pod's volume is only a cache. To keep the tables on the volume, set lake.url to file:///var/lib/sluice/lake.
mirror:
  enabled: false
  # The database, without its password: this value is not secret.
  url: ""
  # The secret that has the password.
  password: { secretName: "", key: password }
  # Properties of the source and the sink, such as table.exclude.list.
  properties: {}
  # Further databases, as NAME: { url: …, properties: {} }. Put SLUICE_MIRROR_DATABASES_NAME_PASSWORD into a secret of envFromSecrets.
  databases: {}

# Changing the number of pods does not restart the others. An upgrade keeps the result of `kubectl scale` until this value changes.
replicas: 3

# A HorizontalPodAutoscaler, which replaces `replicas`.
autoscaling:
  enabled: false
  minReplicas: 3     # 2 is accepted, but two nodes cannot replace a lost one
  maxReplicas: 9
  # cpu is the share of resources.requests.cpu in use. busy is sluice_node_busy_ratio, which needs an adapter for custom metrics.
  metric: cpu
  targetPercent: 60
  # Moving a table costs CPU itself, so the cluster gets time to settle after each change.
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 120
    scaleDown:
      stabilizationWindowSeconds: 600
      policies: [{ type: Pods, value: 1, periodSeconds: 120 }]

kafka:
  bootstrapServers: kafka:9092
lake:
  url: s3://lake/prefix

# Other settings of sluice.yaml, nested or by their dotted names. They are not secret, so put passwords into envFromSecrets.
settings: {}

# A list of connectors, in the forms that `sluice connector apply` reads. Changing it restarts no pod. A connector that you remove from the
# list is deleted, and [] deletes the last one. Without the value, nothing is deleted. Refer to passwords as ${env:VARIABLE}. For example:
#   - name: shop-lake
#     config: { connector.class: LakehouseSink, topics: shop.public.orders }
connectors:

# Environment variables in the syntax of a container, such as [{ name: AWS_REGION, value: eu-central-1 }].
env: []
# Names of secrets whose keys become environment variables (AWS_ACCESS_KEY_ID, SLUICE_KAFKA_SASL_PASSWORD …).
envFromSecrets: []

# The pods' service account. For workload identity, create one with your cloud's annotation, such as eks.amazonaws.com/role-arn, or name
# an existing one. Without either, the pods use the namespace's default.
serviceAccount:
  create: false
  name: ""           # default, if it is created: NAME
  annotations: {}
# Further labels of the pods, such as azure.workload.identity/use: "true".
podLabels: {}
podAnnotations: {}

# Volumes for the files that settings and connectors name, such as access.users or a database's certificate authority, in the syntax of a pod.
extraVolumes: []
extraVolumeMounts: []

# On OpenShift, set runAsUser and fsGroup to null, so that it assigns them. The image runs as any user.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }

priorityClassName: ""
nodeSelector: {}
tolerations: []
# Unless this contains a podAntiAffinity, the pods prefer different machines.
affinity: {}
# A constraint without a labelSelector applies to the pods of this release. For example:
#   [{ maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway }]
topologySpreadConstraints: []
# The label of a pod that becomes its node.zone. A pod without the label has no zone.
zoneLabel: topology.kubernetes.io/zone

resources:
  requests: { cpu: "1", memory: 2Gi }
  limits: { memory: 2Gi }

# If you raise the size later, `helm upgrade` stops and prints the commands that enlarge the existing volumes.
storage:
  size: 20Gi
  className: ""

# How long a pod may take to finish its commits and hand over its tasks before it gets SIGTERM, and the limit for the complete shutdown.
# Tables move once their next owners have read their keys: add a second to both for each million rows on a pod.
drainSeconds: 45
terminationGracePeriodSeconds: 90

# Mutual TLS between the nodes. The secret has ca.crt, tls.crt and tls.key, as cert-manager writes them. The certificate must be valid for
# *.NAME-peers.NAMESPACE.svc, both for servers and for clients. Without it, the cluster secret of `access` provides TLS.
peerTLS:
  secretName: ""
  # To change a running release, set this to what its pods use now: plain (no TLS) or secret. Once all pods are replaced, remove it.
  alsoAccept: ""

# The service for the REST API and the console, on port 8083.
service:
  type: ClusterIP
  annotations: {}

ingress:
  enabled: false
  className: ""
  annotations: {}    # with restTLS, tell your controller here that the pods use HTTPS
  hosts: []          # such as [{ host: sluice.example.org }]; `paths` defaults to [{ path: /, pathType: Prefix }]
  tls: []            # such as [{ hosts: [sluice.example.org], secretName: sluice-tls }]

# TLS for the REST API. The secret has tls.crt and tls.key. Probes, the preStop hook and the PodMonitor then use HTTPS.
restTLS:
  secretName: ""

# Callers and joining nodes must identify themselves. The chart creates a secret for that, with a token that has all rights:
#   kubectl get secret NAME-access -o jsonpath='{.data.token}' | base64 -d
# Further users and an OpenID provider are settings (access.users, access.oidc.issuer …). They need access.rules, in which that token's name,
# admin, keeps the role admin. A release that was installed without access remains open until you upgrade it with peerTLS.alsoAccept=plain.
access:
  enabled: true
  # Your own secret instead, with the keys token, tokens (lines of `sluice auth token`) and cluster-secret. It is required if the chart
  # is rendered without access to the cluster (helm template, Argo CD), since each rendering would create another secret. To add one to an
  # open release, use peerTLS.alsoAccept.
  secretName: ""

# The MySQL protocol on port 3306 of the service, for Superset, Metabase, Grafana and similar tools.
mysql:
  enabled: false

# The alerts and dashboards in monitoring/, for clusters with the Prometheus operator and Grafana's sidecar.
monitoring:
  alerts: false      # a PrometheusRule, and a PodMonitor that scrapes /metrics
  dashboards: false  # a ConfigMap with the label grafana_dashboard
  labels: {}         # labels that the operator selects, such as release: prometheus
  # The token for reading /metrics. The default is that of access, which has all rights; the role reader in access.rules is sufficient.
  token: { secretName: "", key: token }
  # How Prometheus verifies a REST API with TLS. The default expects the name NAME.NAMESPACE.svc, and ca.crt in the secret of restTLS.
  tlsConfig: {}

networkPolicy:
  enabled: true

# Runs `sluice cluster recover` after a majority of the volumes is lost. Follow deploy/runbooks/lost-majority.md.
recovery:
  step: ""           # inspect, recover or rejoin; the first two stop all pods
  pods: []           # the numbers of the pods, such as [0, 2]
