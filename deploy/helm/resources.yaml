project: dgate-chart
edition: 2027
namespaces:
  - name: default
    denyByDefault: true
    preserveHost: true
    errors: json
