project: dgate-chart
namespaces:
  - name: default
    denyByDefault: true
    strictPaths: true
    preserveHost: true
    errors: json
