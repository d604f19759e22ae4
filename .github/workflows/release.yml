# Builds all artifacts of a version. It publishes nothing; see docs/how-to/release.md.
name: Release
on:
  push:
    tags: ['v*']
  workflow_dispatch:

permissions:
  contents: read

jobs:
  checks:
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  packages:
    needs: checks
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
          cache: npm
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: npm run release
      - run: helm package deploy/helm --destination dist/release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: dist/release

  installation:
    needs: packages
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm, macos-latest]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: packages
      - uses: actions/setup-python@v5
        with:
          python-version: '3.12'
      - name: Start a node from the wheel of this platform
        run: |
          pip install --no-index --find-links . agentstate-server
          python -c 'import agentstate_server; agentstate_server.start().stop()'

  images:
    needs: checks
    strategy:
      matrix:
        os: [ubuntu-latest, ubuntu-24.04-arm]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@v4
      - name: Build the images
        run: |
          version=$(node -p 'require("./package.json").version')
          for image in agentstate-server agentstate-cli; do
            docker build --target "$image" --build-arg "VERSION=$version" --build-arg "REVISION=$GITHUB_SHA" -t "$image:$version" .
          done
          docker save "agentstate-server:$version" "agentstate-cli:$version" | gzip >images.tar.gz
      - uses: actions/upload-artifact@v4
        with:
          name: images-${{ runner.arch }}
          path: images.tar.gz
