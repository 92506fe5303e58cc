project: portal
edition: 2027
# A customer's key opens every key-auth route of its namespace, so
# keep your internal routes out of this one.
namespaces:
  - name: portal
tokens:
  - name: portal
    role: keys
    namespaces: [portal]
    value: "{env.PORTAL_TOKEN}"
secrets:
  - name: portal-token
    namespace: portal
    data: "{env.PORTAL_TOKEN}"
  - name: portal-login
    namespace: portal
    data: "{env.OIDC_CLIENT_SECRET}"
services:
  - name: admin
    namespace: portal
    urls: [http://localhost:8082]
    credential:
      secret: portal-token
  - name: api
    namespace: portal
    urls: [http://localhost:8081]
    identityHeaders:
      X-Consumer: consumer
modules:
  - name: login
    namespace: portal
    payloadFile: login.ts
  - name: portal
    namespace: portal
    payloadFile: portal.ts
routes:
  - name: account
    namespace: portal
    paths: [/account, /account/*, /oauth2/*]
    methods: [GET, POST, DELETE]
    use:
      - module: login
      - oidc:
          issuer: "{env.OIDC_ISSUER}"
          client_id: "{env.OIDC_CLIENT_ID}"
          secret: portal-login
          logged_out: /portal/
      - rate-limit:
          limit: 120
          window: 1m
      - module: portal
  - name: api
    namespace: portal
    paths: [/v1/*]
    service: api
    use:
      - key-auth: {}
      - rate-limit:
          name: monthly
          window: month
          limit: 1000
          plans:
            pro: 100000
      # The API shares the portal's origin. It must neither get the
      # session cookie nor serve a page that could use it.
      - caddy: |
          request_header -Cookie
          header +Content-Security-Policy sandbox
