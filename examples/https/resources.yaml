project: https
edition: 2027
modules:
  - { name: shop, namespace: ada, payloadFile: shop.ts }
  - { name: shop, namespace: bob, payloadFile: shop.ts }
routes:
  - { name: all, namespace: ada, paths: [/], methods: [GET], use: [module: shop], public: true }
  - { name: all, namespace: bob, paths: [/], methods: [GET], use: [module: shop], public: true }
domains:
  - { name: shop, namespace: ada, patterns: [ada.test] }
