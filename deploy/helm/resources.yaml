project: dgate-chart
namespaces:
  - name: default
    denyByDefault: true
    strictPaths: true
    strictGuards: true
    preserveHost: true
    errors: json
