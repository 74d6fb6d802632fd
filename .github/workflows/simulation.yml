name: Simulation

# CI runs the same seeds for every change. This runs new ones, which reach other orders of events.
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  new-seeds:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
      - run: .ci/simulation 1000 "$((GITHUB_RUN_NUMBER * 1000))"
