project: shop
edition: 2027
namespaces:
  # Without a name, this is the namespace of -e.
  - use: [key-auth: {}]
domains:
  - { name: shop, patterns: "{env.HOSTS}", tls: "off" }
services:
  - { name: shop, urls: "{env.UPSTREAMS}", requestTimeout: "{env.TIMEOUT}", preserveHost: false }
routes:
  - { name: shop, paths: [/*], service: shop }
