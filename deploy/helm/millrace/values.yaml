# See docs/operations/kubernetes.md in the Millrace repository.

# The number of brokers: 1, or at least 3. Pod 0 is broker 1.
replicas: 3
# To lower replicas, first run "millrace broker decommission ID", and then list those IDs here.
decommissioned: []

image:
  repository: millrace
  # Default: the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent
  # Names of Secrets.
  pullSecrets: []

# The name of the StatefulSet and of the Service for clients. Default: the release name, followed by "-millrace"
# unless it contains that word.
fullnameOverride: ""
clusterDomain: cluster.local

# Encrypts all listeners. Without existingSecret or certManager.issuerRef, the chart generates a certificate.
tls:
  enabled: true
  # A Secret with the keys ca.crt and tls-combined.pem (the private key, followed by the certificate chain).
  existingSecret: ""
  certManager:
    # An issuer that fills in ca.crt, such as { name: my-ca, kind: ClusterIssuer }.
    issuerRef: {}
  # More DNS names for a generated or cert-manager certificate.
  extraNames: []

# Requires a login, enforces ACLs, and defines the users admin, backup and metrics. Needs TLS.
auth:
  enabled: true
  # A Secret with the keys admin-password, backup-password, metrics-password, peer-secret and secrets.key.
  # Default: the chart generates one.
  existingSecret: ""

# Broker configs. A change restarts the brokers, one at a time.
config:
  auto.replica.rebalance.enable: true
  min.insync.replicas: 2
# A Secret whose key broker.properties has more broker configs, such as passwords.
configSecret: ""

storage:
  size: 100Gi
  # Default: the default storage class.
  className: ""

# The built-in services can use a quarter of the memory limit. If you set config.processes, multiply these values by it.
resources:
  requests: { cpu: "1", memory: 1536Mi }
  limits: { memory: 1536Mi }

# With "required", a broker stays Pending rather than share a node or unbalance the zones.
spread:
  nodes: preferred
  zones: preferred
  # The pod label that becomes broker.rack. Kubernetes 1.35 and later copy this one from the node.
  rackLabel: topology.kubernetes.io/zone

service:
  annotations: {}
  # Ports of other listeners, such as { name: redis, port: 6379 } for resp.listener.
  extraPorts: []

# Restricts the connections to the brokers.
networkPolicy:
  enabled: false
  # The sources that may reach the client ports, as in the "from" of a NetworkPolicy. Default: the release's namespace.
  clients:
    - podSelector: {}

# These values apply to all pods.
nodeSelector: {}
tolerations: []
priorityClassName: ""
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: { type: RuntimeDefault }

# These values apply to the brokers. Use them for encryption keys and for the credentials of an archive.
serviceAccountName: ""
podAnnotations: {}
podLabels: {}
extraEnv: []
extraEnvFrom: []
extraVolumes: []
extraVolumeMounts: []

# Runs "millrace backup schedule" if repository is set.
backup:
  # s3://BUCKET/PREFIX, or a directory in one of backup.extraVolumeMounts.
  repository: ""
  every: 1m
  # More options, such as [--keep-daily, "90"].
  extraArgs: []
  # The remaining values also apply to a restore.
  resources:
    requests: { cpu: 100m, memory: 512Mi }
  serviceAccountName: ""
  podAnnotations: {}
  podLabels: {}
  extraEnv: []
  extraEnvFrom: []
  extraVolumes: []
  extraVolumeMounts: []

# If repository is set, "helm install" starts no broker, and restores a backup to the volume of broker 1.
restore:
  repository: ""
  # More options of "millrace backup restore", such as [--until, 2h].
  extraArgs: []

# These objects need the Prometheus Operator. The scrape job is named NAMESPACE/NAME.
monitoring:
  # The labels by which your Prometheus selects them.
  labels: {}
  serviceMonitor:
    enabled: false
    interval: 15s
  prometheusRule:
    enabled: false
    # Names of alerts to omit.
    disabledAlerts: []
