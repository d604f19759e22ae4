# Runs the gate for every change. Every night and before a release, it runs the full set with new seeds.
name: CI
on:
  push:
    branches: [main]
  pull_request:
  schedule:
    - cron: '17 2 * * *'
  workflow_call:
    inputs:
      full:
        type: boolean
        required: true

permissions:
  contents: read

concurrency:
  group: checks-${{ github.event_name }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  checks:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        shard: [1, 2, 3, 4]
    env:
      SET: ${{ (inputs.full || github.event_name == 'schedule') && 'full' || 'gate' }}
    steps:
      - uses: actions/checkout@v4
        with:
          # Tests build earlier releases from their commits, and are skipped without them.
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
          cache: npm
      - uses: actions/setup-python@v5
        with:
          python-version: |
            3.10
            3.11
            3.13
      - uses: actions/setup-go@v5
        with:
          go-version: stable
          cache: false
      # The gate ignores FIRST_SEED.
      - run: FIRST_SEED=${{ github.run_number }}000 .ci/run --set "$SET" --shard ${{ matrix.shard }}/${{ strategy.job-total }}
