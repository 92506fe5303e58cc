project: webhooks
edition: 2027
collections:
  - name: outbox
  - name: receivers
    schema:
      type: object
      properties:
        url: { type: string, pattern: "^https?://" }
      required: [url]
consumers:
  - name: shop
keys:
  - name: shop
    consumer: shop
    value: "{env.APP_KEY}"
modules:
  - name: webhooks
    payloadFile: webhooks.ts
    schedule: "@every 5s"
routes:
  - name: events
    paths: ["/events/{receiver}"]
    methods: [POST]
    use:
      - key-auth: {}
      - module: webhooks
