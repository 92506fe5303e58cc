project: cluster
namespaces:
  - { name: default, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
