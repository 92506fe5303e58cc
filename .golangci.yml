# For the golangci-lint of tools/go.mod; .ci/run builds it as bin/golangci-lint.
# What is enabled here finds mistakes or holds a rule of CONTRIBUTING.md. Where a rule does not fit,
# a //nolint line names the linter and the reason.
version: "2"

run:
  timeout: 40m # with an empty cache, it shares two cores with the tests
  build-tags: [apps, cluster, deploy]

linters:
  default: none
  enable:
    # Mistakes. Not contextcheck, which does not see the contexts of requests that scripts run under,
    # and not nilerr, for which an error that is the answer to a proposer is lost: both were wrong in
    # all that they reported.
    - asasalint
    - bidichk
    - bodyclose
    - durationcheck
    - errcheck
    - errorlint
    - exptostd
    - fatcontext
    - gocheckcompilerdirectives
    - gosec
    - govet
    - ineffassign
    - makezero
    - nilnesserr
    - noctx
    - promlinter
    - reassign
    - staticcheck
    - testableexamples
    - unconvert
    - unused
    - wastedassign
    # House rules.
    - dupword
    - errname
    - forbidigo
    - gochecknoglobals
    - godoclint
    - godox
    - gomoddirectives
    - misspell
    - modernize
    - nolintlint
    - usetesting
    - whitespace
  settings:
    dupword:
      ignore: [dgate] # in a Caddyfile a block of the one directive can be in a block of the other
    errcheck:
      exclude-functions:
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
    errorlint:
      comparison: true
      errorf: true
    forbidigo:
      analyze-types: true
      forbid:
        - pattern: ^fmt\.Print(|f|ln)$
          msg: output goes to a writer or a logger that was handed in
        - pattern: ^os\.(Getenv|LookupEnv|Environ|ExpandEnv)$
          msg: settings come from the config, and the environment from whoever called
        - pattern: ^(os\.Exit|log\.(Fatal|Panic)(|f|ln))$
          msg: return the error; only a main ends the process
        - pattern: ^time\.Sleep$
          msg: wait for an event or a timer, together with a context
        - pattern: ^zap\.(L|S)$
          msg: use the logger that was handed in
        - pattern: ^((time|caddy)\.ParseDuration|p?flag\.FlagSet\.Duration(Var)?P?)$
          msg: durations have one grammar, that of internal/lib/duration
        # The next two hold only in what applies the log, see the exclusions.
        - pattern: ^panic$
          msg: every node would panic on the same entry, on every boot
        - pattern: ^time\.(Now|Since|Until)$
          msg: what is not deterministic travels in the command
    godox:
      keywords: [TODO, FIXME, XXX, HACK]
    gomoddirectives:
      replace-local: false
    gosec:
      excludes:
        - G103 # unsafe is rare, and looked at when it is written
        - G104 # errcheck does it
        - G115 # every conversion between integers
        - G204 # commands are started by tests only
        - G118 # a node outlives the call that opens it
        - G124 # cookies are what scripts make of them
        - G302 # directories need their x
        - G304 # files are what the user names
        - G602 # does not see why an index is in range
    govet:
      enable:
        - nilness
        - unusedwrite
    nolintlint:
      allow-unused: true # a reason may be older than this config, or younger
      require-explanation: true
      require-specific: true
    staticcheck:
      checks: [all, -ST1003, -ST1016, -QF1001, -QF1008]
  exclusions:
    generated: lax
    presets: [std-error-handling]
    rules:
      # Tables and registries that nobody writes to after init, and pools.
      - linters: [gochecknoglobals]
        source: '=\s*(map\[|\[\]|\[\.\.\.\]|\[\d+\]|&?(resource\.)?Kind\{|caddy\.NewUsagePool|sync\.Pool\{|strings\.NewReplacer|template\.Must|reflect\.TypeFor|sync\.Once|func\(\)|methods\{|native\.NewScript)'
      # Rules are constants, which define also registers.
      - linters: [gochecknoglobals]
        path: ^internal/resource/lint/
        source: '= define\('
      # The rest of them: the registry of kinds, two that init fills, the one clock of a library that
      # has only one, and another name for a value of the standard library.
      - linters: [gochecknoglobals]
        text: ^(AllKinds|builtinGlobals|methods|regexClock|byteOrder) is
      - linters: [forbidigo]
        text: every node would panic
        path-except: ^(internal/store/state|raftstorage)/
      - linters: [forbidigo]
        text: what is not deterministic
        path-except: ^internal/store/state/
      - linters: [forbidigo]
        text: durations have one grammar
        path: ^(internal/lib/duration|tests)/
      # Scripts are offered weak hashes as well.
      - linters: [gosec]
        text: G(401|50[15])
        path: ^internal/js/host/crypto/
      # The bundler reads the files that its user's modules import.
      - linters: [gosec]
        text: G703
        path: ^internal/js/npm/
      # main and what stands for one
      - linters: [forbidigo]
        text: only a main ends the process
        path: ^(cmd|controller/cmd|tests/harness|internal/gen)/|^tests/cluster/locknode_test.go
      - linters: [forbidigo]
        text: (environment from whoever called|goes to a writer)
        path: ^(cmd|controller/cmd|tests|internal/gen)/|^internal/cli/program.go
      - path: ^tests/
        linters: [gochecknoglobals, gosec, noctx]
      - path: ^tests/fixture/
        linters: [bodyclose, errcheck]
      - path: _test\.go$
        linters: [bodyclose, errcheck, gochecknoglobals, godoclint, gosec, noctx]
      # Beside the code, time is that of testing/synctest; end to end, a sleep is a race.
      - path: ^[^t].*_test\.go$
        linters: [forbidigo]

formatters:
  enable:
    - gci
    - gofumpt
    - golines
  settings:
    gci:
      sections: [standard, default, localmodule]
    gofumpt:
      module-path: github.com/dgate-io/caddy-dgate
    golines:
      max-len: 120
      tab-len: 4
      shorten-comments: true
      reformat-tags: false # aligning tags would only make lines longer

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
