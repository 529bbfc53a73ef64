# Once a week, the parts of .ci/run full run side by side. They have the systems and the tests that the gate leaves out.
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
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        part: [releases, engines, catalogs, debezium, stores, clusters, seeds, histories, fuzz, ship,
          race-cmd, race-connectors, race-silver, race-worker, race-others]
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
          java-version: "25"
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
      # It runs as root, since it installs packages of databases and a browser.
      - run: git config --global --add safe.directory '*'
      - run: sudo --preserve-env env HOME="$HOME" PATH="$PATH" .ci/run full ${{ matrix.part }}
