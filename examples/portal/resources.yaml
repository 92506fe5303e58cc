project: portal
edition: 2027
tokens:
  - name: portal
    role: keys
    namespaces: [default]
    value: "{env.PORTAL_TOKEN}"
secrets:
  - name: portal-token
    data: "{env.PORTAL_TOKEN}"
  - name: portal-login
    data: "{env.OIDC_CLIENT_SECRET}"
  - name: portal-cookies
    data: "{env.COOKIE_SECRET}"
services:
  - name: admin
    urls: [http://localhost:8082]
    credential:
      secret: portal-token
  - name: api
    urls: [http://localhost:8081]
    identityHeaders:
      X-Consumer: consumer
modules:
  - name: login
    payloadFile: login.ts
  - name: portal
    payloadFile: portal.ts
routes:
  - name: account
    paths: [/account, /account/*, /oauth2/*]
    methods: [GET, POST, DELETE]
    use:
      - module: login
      - oidc:
          issuer: "{env.OIDC_ISSUER}"
          client_id: "{env.OIDC_CLIENT_ID}"
          secret: portal-login
          cookie_secret: portal-cookies
          logged_out: /portal/
      - rate-limit:
          limit: 120
          window: 1m
      - module: portal
  - name: api
    paths: [/v1/*]
    service: api
    use:
      - key-auth: {}
      - rate-limit:
          name: monthly
          window: month
          limit: 1000
          skip_gateway_errors: true
          plans:
            pro: 100000
      # The API shares the portal's origin. It must neither get the
      # session cookie nor serve a page that could use it.
      - caddy: |
          request_header -Cookie
          header +Content-Security-Policy sandbox
