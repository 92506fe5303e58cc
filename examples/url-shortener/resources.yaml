project: url-shortener
edition: 2027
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
    use:
      - module: shortener
    public: true
