project: url-shortener
collections:
  - name: links
    schema:
      type: object
      properties:
        url: { type: string, pattern: "^https?://" }
      required: [url]
      additionalProperties: false
modules:
  - name: shortener
    payloadFile: shortener.ts
routes:
  - name: shortener
    paths: [/, "/{id}"]
    methods: [GET, POST]
    modules: [shortener]
