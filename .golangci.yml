# go vet and staticcheck run inside golangci-lint, so that the code is loaded only once.
version: "2"
run:
  timeout: 75m # In the gate, it only gets the CPU time that the tests leave.
  build-tags: [grpcnotrace, real, crashhooks]
linters:
  default: none
  enable:
    - bidichk           # characters that make code look other than it is
    - bodyclose         # answers whose bodies stay open
    - copyloopvar       # copies of loop variables that Go needs no more
    - durationcheck     # durations that are multiplied with each other
    - fatcontext        # contexts that grow in a loop
    - govet
    - misspell
    - nolintlint        # exceptions without a reason
    - nosprintfhostport # addresses that IPv6 breaks
    - reassign          # variables of other packages that are set
    - rowserrcheck      # errors of rows that nobody looks at
    - staticcheck
    - unused
  settings:
    staticcheck: # the defaults of the staticcheck command
      checks: [all, -QF*, -SA9003, -ST1000, -ST1003, -ST1016, -ST1020, -ST1021, -ST1022, -ST1023]
    nolintlint:
      require-explanation: true
      require-specific: true
  exclusions:
    generated: strict
    presets: [std-error-handling] # make lint also runs errcheck, which need not report Close, Print and the like
    rules:
      - path: _test\.go
        linters: [bodyclose]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
