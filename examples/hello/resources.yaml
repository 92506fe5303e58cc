# Applied at every start and reload. The resources listed here overwrite changes made at run time;
# other resources are kept.
namespaces:
  - name: default
    preserveHost: true # upstreams without TLS get the client's Host header
    errors: json # 404, 502 and other errors of the gateway have a JSON body
services:
  - name: greeter
    urls: [http://localhost:8081]
    requestTimeout: 10m
modules:
  - name: hello
    payloadFile: hello.ts
routes:
  - name: hello
    paths: [/hello, /hello/*]
    methods: [GET]
    service: greeter
    modules: [hello]
