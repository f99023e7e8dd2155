name: ci
on:
  push: {branches: [main]}
  pull_request:
  schedule: [{cron: '17 1 * * *'}]
permissions: {contents: read}

jobs:
  test:
    if: github.event_name != 'schedule'
    strategy:
      fail-fast: false
      matrix: {steps: [tests, lint, sql race, end-to-end]}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    # The scripts install Debian's packages, and the tests of ours make namespaces and mounts.
    container: {image: 'golang:1.27-bookworm', options: --privileged --init}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false} # tests build the earlier releases
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: '25'}
      - uses: actions/setup-node@v5
        with: {node-version: '26', package-manager-cache: false}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: actions/cache@v4
        with:
          path: |
            ~/.cache
            /go/pkg/mod
          # A cache never changes, so each commit saves its own, and begins with the newest.
          key: ${{ matrix.steps }}-${{ hashFiles('go.sum') }}-${{ github.sha }}
          restore-keys: ${{ matrix.steps }}-${{ hashFiles('go.sum') }}-
      - run: .ci/run ${{ matrix.steps }}

  nightly:
    if: github.event_name == 'schedule'
    runs-on: ubuntu-latest
    timeout-minutes: 360
    container: {image: 'golang:1.27-bookworm', options: --privileged --init}
    steps:
      - uses: actions/checkout@v4
        with: {fetch-depth: 0, persist-credentials: false}
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-java@v5
        with: {distribution: temurin, java-version: '25'}
      - uses: actions/setup-node@v5
        with: {node-version: '26', package-manager-cache: false}
      - uses: actions/setup-python@v6
        with: {python-version-file: .python-version}
      - uses: dtolnay/rust-toolchain@master
        with: {toolchain: '1.100'}
      - run: .ci/install && .ci/nightly
        env: {NIGHTLY_SIMULATE: 20m} # a job may take six hours

  vulnerabilities:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with: {persist-credentials: false}
      - uses: actions/setup-go@v5
        with: {go-version: '1.27', check-latest: true}
      - run: go run golang.org/x/vuln/cmd/govulncheck@v1.11.0 ./cmd/varve
