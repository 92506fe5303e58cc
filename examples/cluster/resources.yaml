project: cluster
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, preserveHost: true, errors: json }
