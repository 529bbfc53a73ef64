# Once a week, the gate runs with the systems and the tests that it leaves out for a single change. docs/tested-systems.md lists them.
name: full
on:
  schedule:
    - cron: "17 2 * * 0"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  full:
    runs-on: ubuntu-latest
    timeout-minutes: 360
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # a rolling upgrade begins at an older commit
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: "17"
      - uses: mamba-org/setup-micromamba@v2
      # It runs as root, since it installs packages of databases and a browser.
      - run: git config --global --add safe.directory '*' && sudo --preserve-env env HOME="$HOME" PATH="$PATH" .ci/run full
