name: CI

# A change runs the steps for a merge. Every night the suites for the platforms run instead.
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: "43 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  ci:
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v4
        with:
          # The upgrade tests build released commits.
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - uses: actions/setup-go@v6
        with:
          go-version-file: tests/bench/etcd/go.mod
      - uses: actions/setup-node@v6
        with:
          node-version: 26
      - uses: actions/cache@v4
        with:
          path: ~/.cache/quorate
          key: ci-${{ hashFiles('Cargo.lock', 'rust-toolchain.toml') }}
          restore-keys: ci-
      # Network namespaces need root. Ubuntu's Chromium is a snap, which does not start in one.
      - run: sudo --preserve-env env "PATH=$PATH" "HOME=$HOME" CHROMIUM=google-chrome .ci/run ${{ github.event_name != 'push' && github.event_name != 'pull_request' && '--platforms' || '' }}
      - run: sudo chown -R "$USER" ~/.cache/quorate
