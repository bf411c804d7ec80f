name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  test:
    uses: ./.github/workflows/test.yaml
  test-release:
    uses: ./.github/workflows/test-release.yaml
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
  publish:
    needs: [test, test-release, plugin]
    runs-on: ubuntu-24.04
    # The images take their libraries from the package sources of the machine that builds them.
    container: rust:bookworm
    timeout-minutes: 90
    permissions:
      contents: read
      packages: write
      # cosign signs with the identity of this workflow.
      id-token: write
    env:
      # The runner's own user owns the checkout.
      GIT_CONFIG_COUNT: "1"
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v5
        with:
          pattern: plugin-*
          path: target/plugins
      - run: make publish PLUGINS=target/plugins "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
        shell: bash
        env:
          REGISTRY_USER: ${{ github.actor }}
          REGISTRY_PASSWORD: ${{ secrets.GITHUB_TOKEN }}
      - uses: actions/upload-artifact@v4
        with:
          name: dist
          path: target/dist
  attach:
    needs: publish
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: dist
      - uses: softprops/action-gh-release@v2
        with:
          files: "*"
          body: See [CHANGELOG.md](${{ github.server_url }}/${{ github.repository }}/blob/${{ github.ref_name }}/CHANGELOG.md).
