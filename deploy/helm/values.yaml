# See docs/production.md. values.schema.json rejects unknown names and invalid values.

# 1, 3 or 5 nodes, which tolerate 0, 1 or 2 failures. Change it with helm upgrade, not with kubectl scale.
replicas: 3

# Further nodes, which serve requests but have no vote and no volume. An autoscaler keeps their CPU usage near 80% of
# resources.requests.cpu. The maximum is at most 30, and 0 means no edges.
edges:
  minReplicas: 1
  maxReplicas: 0

# Serves the Gateway API and Ingress. See docs/kubernetes.md. The controller can read all Secrets of the cluster.
# If the cluster has the CRDs of the Gateway API, install with --skip-crds, or Helm 4 tries to replace them.
controller:
  enabled: false
  # How many HTTP ports, and how many HTTPS ports, all Gateways together can have. A change restarts the pods.
  ports: 16
  # The type of each Gateway's Service. The values under service do not apply to it.
  serviceType: LoadBalancer
  # Annotations and fields of the spec for those Services. Fixed node ports go only to the chart's own Gateway.
  # service:
  #   annotations: { networking.gke.io/load-balancer-type: Internal }
  #   loadBalancerSourceRanges: [192.0.2.0/24]
  #   ports: [{ port: 443, nodePort: 30443 }]
  # Whether Ingresses mean what they mean to ingress-nginx, with its annotations. See docs/ingress-nginx.md.
  ingressNginx: false
  ingressClassAnnotations: {}
  gatewayAnnotations: {}
  resources:
    requests:
      cpu: 100m
      memory: 128Mi
  # The chart creates a Gateway with HTTP and automatic HTTPS for the routes of all namespaces. These fields replace
  # those of its spec, and false creates none.
  # gateway:
  #   infrastructure:
  #     parametersRef: { group: dgate.io, kind: Middleware, name: defaults }

# helm upgrade fails if it would restart a pod while another is not ready, unless that one is listed here.
ignoreUnreadyPods: []

# When you install the chart from a clone, name the image that you built and pushed. See docs/production.md.
image:
  repository: ghcr.io/dgate-io/caddy-dgate
  # The default is the version of the chart.
  tag: ""
  pullSecrets: []

# The name of a Secret with the keys cluster-secret and admin-token. By default, the chart generates one at
# installation and keeps it. Required with helm template and Argo CD, which cannot read the generated one.
existingSecret: ""

# Whether the pods load the project dgate-chart, which gives the namespace default the safe defaults: each route then
# needs a guard or "public: true". auto does so for a new installation, unless caddyfile.dgate names resource files.
# helm template and Argo CD cannot tell whether an installation is new, so they need true.
project: auto

# The Service for clients. The admin API has its own, which is always of the type ClusterIP.
service:
  type: ClusterIP
  annotations: {}
  # Local preserves the client's IP address with the types LoadBalancer and NodePort.
  externalTrafficPolicy: Local
  # The CIDR ranges of the clients that a LoadBalancer admits. The default is all.
  loadBalancerSourceRanges: []

# How long a stopping pod fails its probes but still serves requests. Make it longer than your load balancer needs
# to stop using a pod, often 30 to 60 seconds in a cloud. The pod is killed 55 seconds after that.
shutdownDelaySeconds: 5

# Serves the routes on port 443, with automatic certificates for stored domains, and redirects port 80 there.
https:
  enabled: false

# Whether the HTTPS sites ask for client certificates, for domains with clientCA and Gateways with tls.frontend.
# A change restarts the pods.
clientCertificates:
  enabled: false

# The volume of each pod. Kubernetes does not allow changing these after installation.
storage:
  size: 10Gi
  # The default is the cluster's default storage class.
  className: ""

# Each pod writes backups to its own volume, or to existingClaim, which all pods must be able to mount.
backup:
  enabled: true
  interval: 24h
  keep: 7
  existingClaim: ""

# Lines to add to blocks of the Caddyfile. A change restarts the pods one at a time.
caddyfile:
  global: ""
  servers: ""
  dgate: ""
  cluster: ""
  # The sites that serve routes, including those of all Gateways, and their tls blocks.
  site: ""
  tls: ""

monitoring:
  # These two need the Prometheus Operator. The rules cover all DGate clusters that a Prometheus scrapes.
  serviceMonitor: false
  prometheusRule: false
  # A ConfigMap with the label grafana_dashboard, for Grafana's sidecar.
  dashboard: false
  # Labels for all three, such as the one by which your Prometheus selects them.
  labels: {}

resources:
  requests:
    cpu: 250m
    memory: 512Mi
  limits:
    memory: 1Gi

# The domain of the Kubernetes cluster's DNS.
clusterDomain: cluster.local

# For the pods and for their containers. Both are merged into defaults that meet the restricted Pod Security Standard,
# with user and group 65532. "" removes a default: on OpenShift, set the pod's runAsUser, runAsGroup and fsGroup to it.
podSecurityContext: {}
securityContext: {}

# These are added to the pods unchanged. The controller gets only the labels, and the choice of machines and priority.
podLabels: {}
podAnnotations: {}
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
nodeSelector: {}
tolerations: []
priorityClassName: ""
# The default prefers a different machine and zone for each pod. Edges get it too, and have the voters' labels plus
# dgate.io/role: edge. Exclude that label from a required podAntiAffinity, or edges can take the machine of a voter.
affinity: {}
