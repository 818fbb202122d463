# Encryption, TLS and access control with default deny are always on. docs/operate/helm.md has the steps.

image:
  # Where you have pushed the image of deploy/Dockerfile.
  repository: quorate
  # The default is the chart's appVersion.
  tag: ""
  pullSecrets: []

datacenter: dc1
clusterDomain: cluster.local

server:
  replicas: 3
  # A new cluster serves no client until you restore a backup, or a snapshot of Consul.
  awaitRestore: false
  # Each server needs a node of its own, so that the loss of one node does not cost the majority.
  antiAffinity: true
  # All data is in memory. The storage quota and the budgets of clients follow the memory limit.
  resources:
    requests: { cpu: 250m, memory: 2Gi }
    limits: { memory: 2Gi }
  storage:
    className: ""
    data: 10Gi
    backups: 10Gi
  nodeSelector: {}
  tolerations: []
  # More keys of docs/reference/configuration.md. They go into a ConfigMap.
  config: {}
  # The name of a Secret whose entries are more configuration files, such as users.hcl.
  configSecret: ""

# A client agent on each node, which runs health checks and caches reads.
agent:
  enabled: false
  resources:
    requests: { cpu: 50m, memory: 128Mi }
    limits: { memory: 512Mi }
  nodeSelector: {}
  tolerations: []
  config: {}
  configSecret: ""

etcd:
  enabled: true
zookeeper:
  enabled: true
# DNS has no tokens: whoever reaches the port can look up all services and nodes.
dns:
  enabled: true

secrets:
  # Generates the gossip key, the tokens and the certificates once. Turn it off if `helm template` renders the chart, as in
  # Argo CD, because each run would generate new ones.
  create: true

tls:
  # More DNS names for the generated certificate of the servers.
  extraNames: []
  # The names of your own Secrets with ca.crt, tls.crt and tls.key, as cert-manager writes them.
  serverSecret: ""
  agentSecret: ""

networkPolicy:
  enabled: true
  # Who may reach the ports for clients. The default is the pods of this namespace. Add Prometheus.
  clients:
    - podSelector: {}

# It needs the Prometheus Operator.
serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
