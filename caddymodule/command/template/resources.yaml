# yaml-language-server: $schema=./dgate.schema.json
project: PROJECT # what you remove from these files is removed from the gateway
edition: 2027 # the current defaults; write it in each file
# Among them are these settings of the namespace:
#   denyByDefault: true   each route needs a guard, such as "use: [key-auth: {}]", or "public: true"
#   preserveHost: true    upstreams without TLS get the client's Host header
#   errors: json          404, 401 and other errors of the gateway have a JSON body

modules:
  - name: hello
    payloadFile: hello.ts
  - name: proxy
    payloadFile: proxy.ts
routes:
  - name: hello
    paths: ["/hello/{name}"]
    methods: [GET]
    use:
      - module: hello
    public: true
  - name: proxy
    paths: [/proxy]
    service: backend
    use:
      - module: proxy
    public: true
services:
  - name: backend # your application: start it at this URL, or change the URL
    urls: [http://localhost:3000]
    identityHeaders: { X-User: sub } # the caller that a guard has verified; clients cannot set it
  - name: beta # a second version of it, which proxy.ts chooses for /proxy?beta
    urls: [http://localhost:3001]
