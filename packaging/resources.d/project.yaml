# Add services and routes here or in other files of this directory, then run: systemctl reload dgate
# To use dgate-cli apply instead, keep your files elsewhere.
# If they list this namespace, delete this file, and pass --adopt the first time.
project: dgate-package # what you remove from these files is removed from the gateway
edition: 2027 # the current defaults; write it in each file
namespaces:
  - name: default
    # These are defaults of the edition. To turn one off, write false, or null for errors.
    denyByDefault: true # each route needs a guard, such as "use: [key-auth: {}]", or "public: true"
    preserveHost: true # upstreams without TLS get the client's Host header
    errors: json # 404, 401 and other errors of the gateway have a JSON body
