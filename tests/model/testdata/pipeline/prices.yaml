project: shop
routes:
  - name: chat
    paths: [/v1/chat/completions]
    use:
      - key-auth: {}
      - rate-limit: {name: spend, limit: 5, window: month, count: cost}
      - llm:
          models:
            small: [price: {input: 1.5, cached: 0.15, output: 6}]
      - module: model
