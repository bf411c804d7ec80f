name: test-release
on:
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-release:
    runs-on: ubuntu-24.04
    container:
      # The release is built in this image. The package sources of the runner lack arm64.
      image: rust:bookworm
      # The test cluster creates namespaces, mounts and cgroups with controllers. Its daemons need a process 1 that reaps them.
      options: --privileged --cgroupns=host --init
    timeout-minutes: 240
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
      - run: make test-release
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-release-logs
          path: target/test-logs
