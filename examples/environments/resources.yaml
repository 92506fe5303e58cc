project: shop
namespaces:
  # Without a name, this is the namespace of -n.
  - denyByDefault: true
    strictPaths: true
    strictGuards: true
    preserveHost: true
    errors: json
    use: [key-auth: {}]
domains:
  - { name: shop, patterns: "{env.HOSTS}", tls: "off" }
services:
  - { name: shop, urls: "{env.UPSTREAMS}", requestTimeout: "{env.TIMEOUT}", preserveHost: false }
routes:
  - { name: shop, paths: [/*], service: shop }
