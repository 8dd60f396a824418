# Tests a tagged commit, and builds its release without publishing it.  This file is linted by
# "make verify", but it has never run on GitHub.  docs/develop/releasing.md says what the runner needs.
name: tag
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  release:
    runs-on: [self-hosted, linux, x64]
    environment: release
    timeout-minutes: 1440
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: make test-everything
      - run: make release
        env:
          KEY: ${{ vars.RELEASE_KEY }}
          URL: ${{ vars.RELEASE_URL }}
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: artifacts/release
