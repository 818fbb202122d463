# Encryption, TLS and access control with default deny are always on. docs/operate/deploy.md has the steps.

image:
  # Where you have pushed the image of deploy/Dockerfile.
  repository: quorate
  # The default is the chart's appVersion.
  tag: ""
  # The names of Secrets for the registry.
  pullSecrets: []

datacenter: dc1
clusterDomain: cluster.local

# For all objects. Pods get the labels too.
commonLabels: {}
commonAnnotations: {}

# Leaves the ids of the user and the group to OpenShift. Choose it at the installation, because the files belong to one user.
openshift: false
# Each key replaces one of the defaults, which meet the Pod Security Standard `restricted` with the user and group 10001.
podSecurityContext: {}
containerSecurityContext: {}

server:
  # Read "Scaling" in docs/operate/deploy.md before you lower it.
  replicas: 3
  # Refuses an upgrade that would cost the majority, or that changes `storage`.
  checkUpgrades: true
  # How long a server delays its stop while the majority needs it.
  terminationGracePeriodSeconds: 3600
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
  # These five also apply to the Job that creates the tokens.
  podLabels: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  # A constraint without a labelSelector selects the servers.
  topologySpreadConstraints: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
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
  podLabels: {}
  podAnnotations: {}
  priorityClassName: ""
  nodeSelector: {}
  tolerations: []
  extraEnv: []
  extraVolumes: []
  extraVolumeMounts: []
  config: {}
  configSecret: ""

# The Service for clients of the servers.
service:
  # ClusterIP, NodePort or LoadBalancer. Clients from outside also need networkPolicy.clients and tls.extraNames.
  type: ClusterIP
  labels: {}
  annotations: {}
  loadBalancerSourceRanges: []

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
