// Adds the images to the folder of a release: `node tools/release/assemble.mjs RELEASE IMAGES`. IMAGES has an OCI layout
// `<image>/<architecture>` for each build, with its SBOM in `<image>/<architecture>.cdx.json`. Prints the SBOMs of the
// release with their subjects, as a matrix for the workflow. Needs no installed packages.
import { execFileSync } from 'node:child_process';
import { hash } from 'node:crypto';
import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { inRoot } from '../runner/root.mjs';
import { sha256Of, writeChecksums } from './checksums.mjs';

/** @typedef {{mediaType: string, digest: string, size: number, platform?: object}} Descriptor */
/** @typedef {{sbom: string, subjects: string}} Attestation `subjects` has the format of SHA256SUMS. */

const INDEX = 'application/vnd.oci.image.index.v1+json';
/** An image's SBOM must cover the base image, Node and the bundle. A scanner omits each of them without an error. */
const REQUIRED_PURLS = ['pkg:deb/debian/libc6@', 'pkg:generic/node@', 'pkg:npm/fastify@'];

const [release, images] = process.argv.slice(2);
const readJson = (...parts) => JSON.parse(readFileSync(path.join(...parts), 'utf8'));
const hexOf = (digest) => digest.replace('sha256:', '');
const { version } = readJson(inRoot('package.json'));

/** @type {Attestation[]} */
const ofPackages = readdirSync(release)
  .filter((file) => /\.(tgz|tar\.gz|whl)$/.test(file))
  .map((file) => ({ sbom: `${file}.cdx.json`, subjects: `${sha256Of(path.join(release, file))}  ${file}` }));
const ofImages = readdirSync(images).flatMap(addImage);
const digests = new Set(ofImages.flatMap(({ subjects }) => subjects.split('\n')));
writeFileSync(path.join(release, 'IMAGE-DIGESTS'), `${[...digests].join('\n')}\n`);
writeChecksums(release);
console.log(JSON.stringify([...ofPackages, ...ofImages]));

/**
 * Joins the builds of an image in one archive. The index of the platforms is written here and not by a registry, so that
 * its digest is known before the push, and can be attested.
 * @param {string} image
 * @returns {Attestation[]}
 */
function addImage(image) {
  const layout = mkdtempSync(path.join(os.tmpdir(), 'agentstate-image-'));
  try {
    const builds = readdirSync(path.join(images, image))
      .filter((name) => !name.endsWith('.cdx.json'))
      .map((architecture) => addBuild(image, path.join(images, image, architecture), layout));
    const index = indexOf(builds.map(({ manifest }) => manifest));
    const digest = hash('sha256', index);
    const descriptor = { mediaType: INDEX, digest: `sha256:${digest}`, size: Buffer.byteLength(index) };
    writeFileSync(path.join(layout, 'blobs/sha256', digest), index);
    writeFileSync(path.join(layout, 'index.json'), indexOf([descriptor]));
    const archive = path.join(release, `${image}-${version}.oci.tar`);
    execFileSync('tar', ['-cf', archive, '-C', layout, 'oci-layout', 'index.json', 'blobs']);
    // A tag resolves to the index, so each SBOM is also attested for the index.
    return builds.map(({ name, manifest }) => ({
      sbom: `${name}.cdx.json`,
      subjects: `${digest}  ${image}\n${hexOf(manifest.digest)}  ${name}`,
    }));
  } finally {
    rmSync(layout, { recursive: true });
  }
}

/**
 * Copies the blobs of a build into `layout`, and its SBOM into the release.
 * @param {string} image
 * @param {string} build
 * @param {string} layout
 * @returns {{name: string, manifest: Descriptor}}
 */
function addBuild(image, build, layout) {
  const readBlob = ({ digest }) => readJson(build, 'blobs/sha256', hexOf(digest));
  const [{ mediaType, digest, size }] = readJson(build, 'index.json').manifests;
  if (mediaType === INDEX) throw new Error(`${build} contains an index. Build it with --provenance=false.`);
  const { os: system, architecture, variant, config } = readBlob(readBlob({ digest }).config);
  cpSync(build, layout, { recursive: true });

  const sbom = readJson(`${build}.cdx.json`);
  const missing = REQUIRED_PURLS.filter(
    (start) => !sbom.components.some(({ purl }) => purl?.startsWith(start)),
  );
  if (missing.length > 0)
    throw new Error(`The SBOM of ${build} lacks ${missing.join(', ')}. Check the scanner's catalogers.`);
  sbom.metadata.component.hashes = [{ alg: 'SHA-256', content: hexOf(digest) }];
  sbom.metadata.component.pedigree = { ancestors: [baseOf(config.Labels)] };
  const name = `${image}-${version}-${system}-${architecture}`;
  writeFileSync(path.join(release, `${name}.cdx.json`), JSON.stringify(sbom));
  return { name, manifest: { mediaType, digest, size, platform: { os: system, architecture, variant } } };
}

/**
 * @param {Record<string, string>} labels
 * @returns {object} The base image as a component of CycloneDX.
 */
function baseOf(labels) {
  const name = labels['org.opencontainers.image.base.name'];
  const digest = labels['org.opencontainers.image.base.digest'];
  if (!name || !digest)
    throw new Error('An image lacks the labels org.opencontainers.image.base.name and .digest.');
  return { type: 'container', name, version: digest };
}

/**
 * @param {Descriptor[]} manifests
 * @returns {string}
 */
function indexOf(manifests) {
  return JSON.stringify({ schemaVersion: 2, mediaType: INDEX, manifests });
}
