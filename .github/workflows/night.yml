# Runs every tier each night.  This file is linted by "make verify", but it has never run on GitHub.
# docs/develop/releasing.md says what the runner needs.
name: night
on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:
permissions:
  contents: read
concurrency: night
jobs:
  test:
    runs-on: [self-hosted, linux, x64]
    timeout-minutes: 1380
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - run: make test-everything
      - uses: actions/upload-artifact@v4
        if: always()
        with:
          name: passes
          path: artifacts/passes
