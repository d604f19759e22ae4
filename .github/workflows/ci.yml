name: CI
on:
  push:
    branches: [main]
  pull_request:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version: 20
          cache: npm
      # Without these programs, some tests are skipped. Their services would occupy ports.
      - name: Install programs for tests
        continue-on-error: true
        run: |
          sudo apt-get update -q
          sudo apt-get install -q -y --no-install-recommends nats-server nginx prometheus python3-venv shellcheck zsh
          sudo systemctl stop nats-server nginx prometheus || true
      - run: .ci/run
