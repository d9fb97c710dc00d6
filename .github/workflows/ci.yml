name: ci

on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
  workflow_call: # from release.yml, with the event of the pushed tag

permissions:
  contents: read

jobs:
  # The quick tier as a contributor runs it: not as root, and with only Go.
  quick:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - run: make test
      - run: make vuln

  # The binary and the quick tier must compile for both kinds of Mac.
  macos:
    runs-on: macos-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v5
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - run: GOARCH=arm64 go vet ./...
      - run: GOARCH=amd64 go vet ./...
      - run: make build
      - run: sh tests/packaging/smoke.sh ./raftkv 16379

  # These tiers compare with Debian 12's Redis, and create namespaces, mounts and loop devices.
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        # A change runs .ci/run. The schedule and a manual start run the parts of the nightly tier side by side.
        part: >-
          ${{ fromJSON((github.event_name == 'push' || github.event_name == 'pull_request') && '["verify"]' ||
          '["fsm", "units", "cluster", "disk", "memory", "capacity", "tiering", "sharding", "programs", "compat", "others", "chaos", "harness", "stores", "race"]') }}
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --volume /dev:/dev
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade tests build a released commit
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-java@v5
        with:
          distribution: temurin
          java-version: 25
      - uses: stCarolas/setup-maven@v5
        with:
          maven-version: 3.10.3
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - if: matrix.part == 'verify'
        run: bash .ci/run
      - if: matrix.part != 'verify'
        run: make deps nightly FOR=nightly PART=${{ matrix.part }}
