# Builds and attests all artifacts of a version. It publishes nothing; see docs/how-to/release.md.
name: Release
on:
  push:
    tags: ['v*']
  workflow_dispatch:

# Only the jobs `provenance` and `sboms` can sign. They run no code of the project or of its dependencies.
permissions: {}

# With this setting, a failure at the start of a pipe fails the step.
defaults:
  run:
    shell: bash

jobs:
  checks:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read
    with:
      full: true

  packages:
    needs: checks
    runs-on: ubuntu-latest
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # A release uses no cache, because other workflows can write to it.
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
      - name: Check that the tag names the version
        if: github.ref_type == 'tag'
        run: test "$GITHUB_REF_NAME" = "v$(node -p 'require("./package.json").version')"
      - run: helm package deploy/helm --destination "$RUNNER_TEMP/release"
      - run: npm run release -- --to "$RUNNER_TEMP/release"
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: ${{ runner.temp }}/release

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

  # The Dockerfile names a tag, which can move during the run. All images use the digest that it has at this moment.
  base-image:
    needs: checks
    runs-on: ubuntu-latest
    permissions:
      contents: read
    outputs:
      name: ${{ steps.resolve.outputs.name }}
      digest: ${{ steps.resolve.outputs.digest }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: resolve
        run: |
          image=docker.io/library/$(sed -n 's/^ARG NODE_IMAGE=//p' Dockerfile)
          digest=$(docker buildx imagetools inspect "$image" --format '{{json .Manifest}}' | jq -er .digest)
          printf 'name=%s\ndigest=%s\n' "${image%@*}" "$digest" | tee -a "$GITHUB_OUTPUT"

  images:
    needs: base-image
    strategy:
      matrix:
        include:
          - { os: ubuntu-latest, architecture: amd64 }
          - { os: ubuntu-24.04-arm, architecture: arm64 }
    runs-on: ${{ matrix.os }}
    permissions:
      contents: read
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - id: syft
        uses: anchore/sbom-action/download-syft@e22c389904149dbc22b58101806040fa8d37a610 # v0.24.0
        with:
          syft-version: v1.44.0
      # An OCI layout contains the compressed layers and the manifest, so the digest survives the push. The digest of an
      # image from `docker save` would depend on the engine that pushes it.
      - name: Build the images and their SBOMs
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
          BASE_NAME: ${{ needs.base-image.outputs.name }}
          BASE_DIGEST: ${{ needs.base-image.outputs.digest }}
          SYFT: ${{ steps.syft.outputs.cmd }}
          SYFT_CHECK_FOR_APP_UPDATE: 'false'
          SYFT_FILE_METADATA_SELECTION: none
        run: |
          version=$(jq -r .version package.json)
          docker buildx create --driver docker-container --use
          for image in agentstate-server agentstate-cli; do
            layout=$RUNNER_TEMP/images/$image/$ARCHITECTURE
            mkdir -p "$layout"
            docker buildx build --target "$image" --platform "linux/$ARCHITECTURE" --provenance=false \
              --build-arg "NODE_IMAGE=$BASE_NAME@$BASE_DIGEST" \
              --build-arg "VERSION=$version" --build-arg "REVISION=$GITHUB_SHA" \
              --label "org.opencontainers.image.base.name=$BASE_NAME" \
              --label "org.opencontainers.image.base.digest=$BASE_DIGEST" \
              --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" \
              --output type=oci,dest=- . | tar -xf - -C "$layout"
            "$SYFT" scan "oci-dir:$layout" --select-catalogers +sbom-cataloger \
              --source-name "$image" --source-version "$version" --output "cyclonedx-json@1.6=$layout.cdx.json"
          done
      - uses: actions/upload-artifact@v4
        with:
          name: images-${{ matrix.architecture }}
          path: ${{ runner.temp }}/images

  assemble:
    needs: [images, installation]
    runs-on: ubuntu-latest
    permissions:
      contents: read
    outputs:
      sboms: ${{ steps.assemble.outputs.sboms }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: actions/setup-node@v4
        with:
          node-version-file: .nvmrc
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: dist/release
      - uses: actions/download-artifact@v4
        with:
          pattern: images-*
          merge-multiple: true
          path: dist/images
      - id: assemble
        run: |
          sboms=$(node tools/release/assemble.mjs dist/release dist/images)
          echo "sboms=$sboms" >>"$GITHUB_OUTPUT"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: dist/release
      # The jobs that sign need only these small files.
      - uses: actions/upload-artifact@v4
        with:
          name: statements
          path: |
            dist/release/*.cdx.json
            dist/release/SHA256SUMS
            dist/release/IMAGE-DIGESTS

  provenance:
    needs: assemble
    runs-on: ubuntu-latest
    permissions:
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: statements
      - name: List the files, the images and SHA256SUMS itself
        run: sha256sum SHA256SUMS | cat SHA256SUMS IMAGE-DIGESTS - >subjects
      - uses: actions/attest@v4
        with:
          subject-checksums: subjects

  # The action attests one SBOM in each step.
  sboms:
    needs: assemble
    strategy:
      fail-fast: false
      max-parallel: 4
      matrix:
        include: ${{ fromJSON(needs.assemble.outputs.sboms) }}
    name: sboms (${{ matrix.sbom }})
    runs-on: ubuntu-latest
    permissions:
      id-token: write
      attestations: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: statements
      - uses: actions/attest@v4
        with:
          subject-checksums: ${{ matrix.subjects }}
          sbom-path: ${{ matrix.sbom }}
