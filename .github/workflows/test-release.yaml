name: test-release
on:
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  plugin:
    strategy:
      matrix:
        include:
          - {platform: darwin-arm64, runner: macos-15, program: kubectl-zk}
          - {platform: darwin-amd64, runner: macos-15-intel, program: kubectl-zk}
          - {platform: windows-amd64, runner: windows-2025, program: kubectl-zk.exe}
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    env:
      CARGO_PROFILE_RELEASE_DEBUG: "false"
      ZKE_COMMIT: ${{ github.sha }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: rustup toolchain install --no-self-update
      - run: cargo run --release --locked --no-default-features --bin kubectl-zk -- --version
      - uses: actions/upload-artifact@v4
        with:
          name: plugin-${{ matrix.platform }}
          path: target/release/${{ matrix.program }}
          if-no-files-found: error
  test-release:
    needs: plugin
    runs-on: ubuntu-24.04
    container:
      # The release is built in this image. The package sources of the runner lack arm64.
      image: rust:bookworm
      # The test cluster creates namespaces, mounts and cgroups with controllers. Its daemons need a process 1 that reaps them.
      options: --privileged --cgroupns=host --init
    timeout-minutes: 360
    env:
      # The runner's own user owns the checkout.
      GIT_CONFIG_COUNT: "1"
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Without micromamba, the set-up builds its tools from source.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - uses: actions/download-artifact@v5
        with:
          pattern: plugin-*
          path: target/plugins
      - run: PLUGINS="$PWD/target/plugins" FOR_REGISTRY="ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" make test-release
        shell: bash
      - uses: actions/upload-artifact@v4
        with:
          name: tested
          path: target/tested
          if-no-files-found: error
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-release-logs
          path: target/test-logs
