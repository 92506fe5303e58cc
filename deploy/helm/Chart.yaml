apiVersion: v2
name: dgate
description: DGate, a distributed API gateway that is programmed in TypeScript
home: https://github.com/dgate-io/caddy-dgate
kubeVersion: ">=1.25.0-0"
# packaging/publish replaces both with the version of the release.
version: 0.0.0
appVersion: latest
dependencies:
  - name: gateway-api
    version: 0.0.0
    condition: controller.enabled
