# The steps of .ci/run, side by side: a public host has a machine for each. On one machine .ci/run does all of them.
# The step external is left out, because its data is not in the repository.
name: gate
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: true
jobs:
  step:
    name: ${{ matrix.name }}
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: test, run: .ci/plain }
          - { name: slow, run: make slow }
          - { name: e2e, run: make e2e }
          - { name: lint, run: make lint }
          - { name: vuln, run: make vuln }
          - { name: race, run: make race }
          - { name: deploy, run: .ci/deploy }
          - name: real # as root, since it installs packages of databases and a browser
            run: git config --global --add safe.directory '*' && sudo --preserve-env env HOME="$HOME" PATH="$PATH" .ci/real
    env:
      TESTFLAGS: -v
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # a rolling upgrade begins at an older commit
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - uses: actions/setup-java@v4
        if: matrix.name == 'real'
        with:
          distribution: temurin
          java-version: "25"
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - uses: actions/setup-node@v4
        if: matrix.name == 'real'
        with:
          node-version: 26
      - uses: mamba-org/setup-micromamba@v2
        if: contains(fromJSON('["deploy", "real"]'), matrix.name)
      - uses: actions/cache@v4
        if: contains(fromJSON('["lint", "deploy", "real"]'), matrix.name)
        with:
          path: ~/.cache/sluice
          key: sluice-${{ matrix.name }}-${{ hashFiles('.ci/stack/**') }}
      - run: ${{ matrix.run }}
  # Only this job has Docker and a registry, so it covers the Dockerfile's build stage and the images of other projects.
  compose:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
      - run: .ci/compose
      - run: docker save sluice -o "$RUNNER_TEMP/sluice.tar" && sudo .ci/containers "$RUNNER_TEMP/sluice.tar"
