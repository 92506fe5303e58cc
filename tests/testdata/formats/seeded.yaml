# What releases write in addition to revoked.yaml, from format 12 on. Each document is stored with a baseline.
project: seeded
documents:
  - {id: untouched, collection: people, data: {name: Untouched}}
  - {id: written, collection: people, data: {name: Written}} # the plain API then replaces it
  - {id: corrected, collection: people, data: {name: Corrected}} # a command then replaces it
