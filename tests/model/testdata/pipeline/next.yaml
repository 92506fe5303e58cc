# Each change here gets a warning, so that the comparison covers their messages and digests.
project: shop
consumers:
  - {name: eve}
keys:
  - {name: eve, consumer: eve, value: aaaaaaaaaaaaaaaaaaaaaaaa, literal: true}
routes:
  - {name: orders, paths: [/orders/*], service: orders, use: [key-auth: {}]}
  - {name: refunds, paths: [/refunds/*], service: orders, public: true}
  - {name: invoices, paths: [/invoices/*], service: orders, use: [key-auth: {}]}
  - {name: pdf, paths: [/invoices/pdf/*], service: orders, public: true}
  - name: early
    paths: [/early]
    service: orders
    use:
      - cache: {}
      - rate-limit: {limit: 5, window: month, by: "{client_ip}"}
      - key-auth: {}
      - cors: {origins: ["https://shop.test"]}
