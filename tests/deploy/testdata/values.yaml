# Values that differ from the defaults, for TestChartOptions.
replicas: 1
existingSecret: own
image: { repository: registry.test/dgate, tag: v1.2.3, pullSecrets: [registry] }
service:
  type: LoadBalancer
  loadBalancerSourceRanges: [192.0.2.0/24]
  annotations: { example.test/note: "one: two" }
https: { enabled: true }
storage: { size: 2Gi, className: fast }
backup: { interval: 2s, keep: 1000, existingClaim: archive }
caddyfile:
  global: skip_install_trust
  servers: trusted_proxies static private_ranges
  dgate: |
    env STAGE
    limits {
      cpu 10s
    }
  cluster: name shop
  site: log
  tls: issuer internal
podSecurityContext: { runAsUser: 1000660000, runAsGroup: 2000, fsGroup: 2000 }
securityContext: { runAsNonRoot: true }
podLabels: { example.test/team: "1" }
podAnnotations: { example.test/note: "true" }
extraEnv: [{ name: STAGE, value: test }]
extraVolumes: [{ name: scratch, emptyDir: {} }]
extraVolumeMounts: [{ name: scratch, mountPath: /scratch }]
nodeSelector: { pool: edge }
tolerations: [{ key: edge, operator: Exists }]
priorityClassName: system-cluster-critical
affinity:
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - topologyKey: kubernetes.io/hostname
        labelSelector: { matchLabels: { app.kubernetes.io/name: dgate } }
