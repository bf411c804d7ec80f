name: test
on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
permissions:
  contents: read
concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true
jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # Without micromamba, the set-up builds Kubernetes and Helm from source.
      - uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      # The tests create namespaces, cgroups and mounts. With CI=true, a skipped test fails.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" CI=true make test
      - if: failure()
        run: sudo chmod -R a+rX target/test-logs
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: test-logs
          path: target/test-logs
  # This job installs only what the page names, so that it finds what the page leaves out.
  getting-started:
    strategy:
      fail-fast: false
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      # The package lists of the runner can name versions that the mirror has removed.
      - run: sudo apt-get update
      - run: tests/release/getting_started.py --install-packages
      - if: failure()
        run: kind export logs target/kind-logs
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: kind-logs-${{ matrix.runner }}
          path: target/kind-logs
