name: simulator
on:
  schedule:
    - cron: "43 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  sweep:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    env:
      SEEDS: "50000"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - run: tests/harness/setup.sh build
      # Run numbers start at 1, so each run plays seeds that neither `make test-full` nor an earlier run has played.
      # A sweep that reaches --seconds passes with fewer seeds, so that limit is above the limit of the job.
      - run: cargo run --locked -p zk-sim -- sweep --from "$((GITHUB_RUN_NUMBER * SEEDS))" --count "$SEEDS" --seconds 86400 --keep-going
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: trace
          path: seed-*.trace
