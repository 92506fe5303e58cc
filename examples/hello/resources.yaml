# Caddy applies your edits of this file when it starts or reloads, and deletes what you remove from it.
# Resources that you create at run time stay.
project: hello
edition: 2027 # the current defaults: for example, each route needs a guard or "public: true"
services:
  - name: greeter
    urls: [http://localhost:8081]
  - name: beta # nothing listens there
    urls: [http://localhost:8082]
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
