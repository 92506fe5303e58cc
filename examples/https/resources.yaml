project: https
namespaces:
  - name: ada
  - name: bob
modules:
  - { name: shop, namespace: ada, payloadFile: shop.ts }
  - { name: shop, namespace: bob, payloadFile: shop.ts }
routes:
  - { name: all, namespace: ada, paths: [/], methods: [GET], modules: [shop] }
  - { name: all, namespace: bob, paths: [/], methods: [GET], modules: [shop] }
domains:
  - { name: shop, namespace: ada, patterns: [ada.test] }
