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
  test-full:
    uses: ./.github/workflows/test-full.yaml
  publish:
    needs: [test, test-full, test-release]
    runs-on: ubuntu-24.04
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
          name: tested
          path: target/dist
      - run: make publish DIST=target/dist "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}"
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
