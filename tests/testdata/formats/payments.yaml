# What releases write in addition to reports.yaml, from format 12 on.
namespaces:
  - {name: payments}
secrets:
  - {name: signing, namespace: payments, data: fixture-secret-that-signs-the-tokens, literal: true}
consumers:
  - {name: partner, namespace: payments, plan: partner}
keys:
  - {name: partner, namespace: payments, consumer: partner, value: fixture-key-of-the-partner, literal: true}
services:
  - {name: bank, namespace: payments, urls: ["unix:/nonexistent/fixture.sock"]}
modules:
  - {name: digits, moduleType: javascript, payloadFile: digits.js}
routes:
  - name: pay
    namespace: payments
    paths: [/payments/pay]
    methods: [POST]
    service: bank
    use:
      - key-auth: {}
      - idempotency: {required: true, ttl: 36500d}
  - name: unlimited
    namespace: payments
    paths: [/payments/unlimited]
    use:
      - key-auth: {}
      - rate-limit: {name: calls, limit: 1, window: month, plans: {partner: unlimited}, skip_gateway_errors: false}
      - caddy: respond counted
  - name: events
    namespace: payments
    paths: [/payments/events]
    use:
      - jwt: {secret: signing, audience: any, key_query: token, close_on_expiry: false}
      - caddy: respond verified
  - {name: retired, namespace: payments, paths: [/payments/retired], use: [{caddy: respond 410, guard: never}]}

  # This namespace of features.yaml has no guard. Up to format 12, it has strictPaths.
  - {name: open, namespace: strict, paths: [/strict/*], use: [{caddy: respond open, guard: never}]}
  - name: search
    namespace: strict
    paths: [/strict/search]
    use:
      - validate: {query: {properties: {page: {type: integer}}}}
      - {caddy: respond found, guard: never}

  - {name: digits, paths: [/digits], modules: [digits]}
