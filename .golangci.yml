# Generic lint rules. .ci/lint applies them to new lines; internal/test/lint has the project's own rules.
version: "2"

run:
  build-tags: [e2e]
  allow-serial-runners: true

linters:
  default: standard
  # go vet and staticcheck check the whole tree, so they need not run here again.
  disable: [govet, staticcheck, unused]
  enable:
    - copyloopvar
    - durationcheck
    - errorlint
    - funlen
    - gocheckcompilerdirectives
    - lll
    - misspell
    - nolintlint
    - revive
    - unconvert
  settings:
    errorlint:
      errorf: false # %v is how a cause is kept from errors.Is on purpose
    funlen:
      lines: 100 # without comments
      statements: -1
    lll:
      line-length: 120
      tab-width: 4
    nolintlint:
      require-explanation: true
      require-specific: true
    revive:
      rules:
        - name: exported
          arguments: [disable-stuttering-check]
        - name: package-comments
        - name: error-return
        - name: indent-error-flow
        - name: receiver-naming
  exclusions:
    presets: [std-error-handling]
    rules:
      - path: _test\.go$
        linters: [funlen]

formatters:
  enable: [gofmt]

issues:
  max-issues-per-linter: 0
  max-same-issues: 0
