name: test-full
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_call:
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-full:
    # GitHub ends a job after six hours, so the areas run side by side.
    strategy:
      fail-fast: false
      matrix:
        area: ["server,packaging,project", "operator,backup,chart"]
    runs-on: ubuntu-24.04
    container:
      # The tests of applications need packages of Debian 12.
      image: rust:bookworm
      # The test cluster creates namespaces, mounts and cgroups with controllers. Its daemons need a process 1 that reaps them.
      options: --privileged --cgroupns=host --init
    timeout-minutes: 360
    env:
      AREA: ${{ matrix.area }}
      # The runner's own user owns the checkout.
      GIT_CONFIG_COUNT: "1"
      GIT_CONFIG_KEY_0: safe.directory
      GIT_CONFIG_VALUE_0: "*"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
          # The tests of upgrades build the releases.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - run: make test-full
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-full-logs-${{ strategy.job-index }}
          path: target/test-logs
