name: Nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 300
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds the previous release
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: mamba-org/setup-micromamba@v3 # for the step apps
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: bash .ci/run full
      - if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failures
          path: |
            **/testdata/fuzz
            bin/logs
            bin/models/*.log

  # govulncheck asks vuln.go.dev, so it is not a step of .ci/run.
  vulnerabilities:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - run: go build -C tools/govulncheck -o ../../bin/ golang.org/x/vuln/cmd/govulncheck
      - run: bin/govulncheck ./...
      - run: bin/govulncheck -C controller ./...

  # Network partitions, full disks and the Debian package need root.
  root:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: sudo env "PATH=$PATH" bash .ci/run
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: sudo env "PATH=$PATH" bash .ci/run long deb

  # The Helm chart and the monitoring files. Network namespaces need root.
  deploy:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade test builds the previous release
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" bash .ci/deploy

  # The image and the Compose files, in an engine of their own. Its namespaces and cgroups need root.
  containers:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v7
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" bash .ci/run containers

  # The controller and the conformance suite, against a real API server. Network namespaces need root.
  kubernetes:
    runs-on: ubuntu-latest
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # a test upgrades the chart of an earlier release
      - uses: actions/setup-go@v7
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v3
      - run: sudo env "PATH=$PATH" bash .ci/run kubernetes
