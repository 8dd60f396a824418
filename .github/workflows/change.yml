# Tests each change.  This file is linted by "make verify", but it has never run on GitHub.
#
# A pull request is a stranger's code, so it gets a machine that is thrown away.  The container is
# privileged because the tests make namespaces and loop devices.
name: change
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        target: [test, test-all]
    runs-on: ubuntu-24.04
    container:
      image: debian:12
      options: --privileged --init --shm-size 6g
    timeout-minutes: 120
    steps:
      - run: apt-get update && apt-get install -y --no-install-recommends ca-certificates git make procps
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # The previous release is built from its commit.
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - uses: mamba-org/setup-micromamba@v2
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: make ${{ matrix.target }}
