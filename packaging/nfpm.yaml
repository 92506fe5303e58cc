# The deb and the rpm, made by packaging/release. Field by field: https://nfpm.goreleaser.com/docs/configuration/
name: dgate
version: ${VERSION}
arch: ${GOARCH}
platform: linux
section: web
priority: optional
maintainer: dgate-io <dgate-io@users.noreply.github.com>
vendor: DGate
homepage: https://github.com/dgate-io/caddy-dgate
license: Apache-2.0
description: |
  API gateway that is programmed in TypeScript
  Caddy with the plugin DGate: routes, services and scripts change while it runs,
  and are kept in a replicated store of its own.

# Both bring /usr/bin/caddy.
provides: [caddy]
conflicts: [caddy]

contents:
  - src: ${DIR}/caddy
    dst: /usr/bin/caddy
    expand: true
  - src: ${DIR}/dgate-cli
    dst: /usr/bin/dgate-cli
    expand: true
  - src: packaging/dgate.service
    dst: /usr/lib/systemd/system/dgate.service
  - src: packaging/Caddyfile
    dst: /etc/dgate/Caddyfile
    type: config|noreplace
  - dst: /etc/dgate/resources.d
    type: dir
  - src: packaging/resources.d/project.yaml # postinstall copies it, but only for a new installation
    dst: /usr/share/dgate/resources.yaml
  - src: LICENSE
    dst: /usr/share/doc/dgate/copyright

scripts:
  postinstall: packaging/scripts/postinstall
  preremove: packaging/scripts/preremove
  postremove: packaging/scripts/postremove

overrides:
  deb:
    depends: [passwd]
    recommends: [ca-certificates]
  rpm:
    depends: [shadow-utils]
    recommends: [ca-certificates]
