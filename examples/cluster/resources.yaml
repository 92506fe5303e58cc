project: cluster
edition: 2027
namespaces:
  - name: default
