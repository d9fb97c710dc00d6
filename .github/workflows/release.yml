# Pushing a tag such as v1.2.3 publishes a release. cmd/packaging/DESIGN.md lists the repository's settings.
name: release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"]

permissions:
  contents: read

concurrency: release-${{ github.ref }}

jobs:
  ci:
    uses: ./.github/workflows/ci.yml

  # The release takes its shells from Debian 12, and its tests create namespaces and mounts.
  build:
    runs-on: ubuntu-latest
    timeout-minutes: 180
    container:
      image: buildpack-deps:bookworm
      options: --privileged --init --volume /dev:/dev
    env:
      MAINTAINER: ${{ vars.MAINTAINER }}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the upgrade test builds a released commit
          persist-credentials: false
      - run: git config --global --add safe.directory '*' # the test of reproducibility also clones .git
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false # nothing from another run may get into a release
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make deps FOR=release
      - run: make test-release VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-artifact@v6
        with:
          name: release
          # The two directories are the build contexts of the images.
          path: |
            .build/release
            !.build/release/image/**
            !.build/release/image-drop-in/**
          include-hidden-files: true
          if-no-files-found: error
          retention-days: 7

  smoke:
    needs: build
    strategy:
      matrix:
        include:
          - {platform: linux_amd64, runner: ubuntu-latest}
          - {platform: linux_arm64, runner: ubuntu-24.04-arm}
          - {platform: darwin_amd64, runner: macos-15-intel}
          - {platform: darwin_arm64, runner: macos-latest}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: .build/release
      - run: tar xzf .build/release/raftkv_*_${{ matrix.platform }}.tar.gz raftkv
      - run: sh tests/packaging/smoke.sh ./raftkv 16379

  push:
    needs: [ci, smoke]
    runs-on: ubuntu-latest
    timeout-minutes: 30
    if: vars.REGISTRY != ''
    permissions:
      contents: read
      packages: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-go@v6
        with:
          go-version: "1.27"
          check-latest: true
          cache: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: .build/release
      - run: make push >.build/pushed && cat .build/pushed
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
          REGISTRY_USER: ${{ vars.REGISTRY_USER || github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.REGISTRY_PASSWORD || (vars.REGISTRY_USER == '' && github.token) || '' }}
      - uses: actions/attest@v4
        if: github.event.repository.private == false || github.event.enterprise
        with:
          subject-checksums: .build/pushed

  publish:
    needs: [ci, smoke, push]
    # The push is skipped if there is no registry.
    if: ${{ !cancelled() && needs.ci.result == 'success' && needs.smoke.result == 'success' && (needs.push.result == 'success' || vars.REGISTRY == '') }}
    runs-on: ubuntu-latest
    timeout-minutes: 30
    permissions:
      contents: write
      id-token: write
      attestations: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v7
        with:
          name: release
          path: .build/release
      - uses: actions/attest@v4
        if: github.event.repository.private == false || github.event.enterprise
        with:
          subject-path: .build/release/*
      - run: sh cmd/packaging/notes.sh "${GITHUB_REF_NAME#v}" "$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" "$REGISTRY" >.build/notes.md
        env:
          REGISTRY: ${{ vars.REGISTRY }}
          CHART_REPOSITORY: ${{ vars.CHART_REPOSITORY }}
      - run: gh release create "$GITHUB_REF_NAME" --title "RaftKV ${GITHUB_REF_NAME#v}" --notes-file .build/notes.md .build/release/*
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
