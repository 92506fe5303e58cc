# Caddy applies your edits of this file when it starts or reloads, and deletes what you remove from it.
# Resources that you create at run time stay.
project: hello
namespaces:
  - name: default
    denyByDefault: true # each route needs a guard, such as "use: [key-auth: {}]", or "public: true"
    strictPaths: true # /Admin and /admin/ cannot avoid the authentication of /admin
    strictGuards: true # no step serves a client before the guards have accepted it
    preserveHost: true # upstreams without TLS get the client's Host header
    errors: json # 404, 401 and other errors of the gateway have a JSON body
services:
  - name: greeter
    urls: [http://localhost:8081]
    requestTimeout: 15m
    retries: 1
  - name: beta # nothing listens there
    urls: [http://localhost:8082]
    requestTimeout: 15m
    retries: 1
modules:
  - name: hello
    payloadFile: hello.ts
  - name: ping
    payloadFile: ping.ts
routes:
  - name: hello
    paths: [/hello, /hello/*]
    methods: [GET]
    service: greeter
    use:
      - module: hello
    public: true
  - name: ping
    paths: [/ping]
    use:
      - module: ping
    public: true
