project: https
namespaces:
  - { name: ada, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
  - { name: bob, denyByDefault: true, strictPaths: true, strictGuards: true, preserveHost: true, errors: json }
modules:
  - { name: shop, namespace: ada, payloadFile: shop.ts }
  - { name: shop, namespace: bob, payloadFile: shop.ts }
routes:
  - { name: all, namespace: ada, paths: [/], methods: [GET], use: [module: shop], public: true }
  - { name: all, namespace: bob, paths: [/], methods: [GET], use: [module: shop], public: true }
domains:
  - { name: shop, namespace: ada, patterns: [ada.test] }
