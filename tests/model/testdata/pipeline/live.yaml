project: shop
consumers:
  - {name: bob, plan: free}
keys:
  - {name: bob, consumer: bob, value: "{env.BOB_KEY}"}
routes:
  - {name: orders, paths: [/orders/*], service: orders, use: [key-auth: {plans: [gold]}]}
  - {name: refunds, paths: [/refunds/*], service: orders, use: [key-auth: {}]}
  - {name: invoices, paths: [/invoices/*], service: orders, use: [key-auth: {}]}
  - {name: old, paths: [/old], public: true, use: [redirect: {path: /new}]}
