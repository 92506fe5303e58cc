# The option resources of the Caddyfile, from format 3 on. The release then changes the route and revokes the key.
routes:
  - {name: listed, paths: [/listed], methods: [GET], tags: [file]}
consumers:
  - {name: listed}
keys:
  - {name: listed, consumer: listed, value: fixture-key-listed-in-a-file}
