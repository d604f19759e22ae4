// Writes an SBOM next to each artifact. Its components come from the SBOM inside the artifact, so the two can't differ.
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { strFromU8, unzipSync } from 'fflate';
import { purlOf } from '../sbom/components.mjs';
import { SBOM_EXTENSION, sbomOf } from '../sbom/documents.mjs';
import { sha256Of } from './checksums.mjs';

/** The file that names an artifact, and the type of its purl. The purl specification has no type for Helm charts. */
const MANIFESTS = [
  { type: 'npm', file: /^package\/package\.json$/ },
  { type: 'pypi', file: /^[^/]+(\.dist-info\/METADATA|\/PKG-INFO)$/ },
  { type: 'generic', file: /^[^/]+\/Chart\.yaml$/ },
];

/** @param {string} folder */
export function writeArtifactSboms(folder) {
  for (const name of readdirSync(folder).filter((file) => /\.(tgz|tar\.gz|whl)$/.test(file))) {
    const artifact = path.join(folder, name);
    writeFileSync(`${artifact}${SBOM_EXTENSION}`, JSON.stringify(describe(artifact), undefined, 2));
  }
}

/**
 * @param {string} artifact
 * @returns {object}
 */
function describe(artifact) {
  const archive = open(artifact);
  const subject = subjectOf(archive);
  const sbom = sbomOf(subject, []);
  // The SDKs and the chart contain no third-party code, and therefore no SBOM.
  const inside = archive.files.find((file) => file.endsWith(SBOM_EXTENSION));
  if (inside !== undefined) {
    const { metadata, components, dependencies } = JSON.parse(archive.read(inside));
    sbom.components = components;
    sbom.dependencies = dependencies.map(({ ref, dependsOn }) => ({
      ref: ref === metadata.component.purl ? subject.purl : ref,
      dependsOn,
    }));
  }
  // GitHub attests only an SBOM that has a serial number.
  sbom.serialNumber = `urn:uuid:${randomUUID()}`;
  sbom.metadata.timestamp = new Date().toISOString();
  sbom.metadata.component.hashes = [{ alg: 'SHA-256', content: sha256Of(artifact) }];
  return sbom;
}

/** @typedef {{path: string, files: string[], read: (file: string) => string}} Archive */

/**
 * @param {Archive} archive
 * @returns {{name: string, version: string, purl: string}}
 */
function subjectOf(archive) {
  for (const { type, file } of MANIFESTS) {
    const found = archive.files.find((name) => file.test(name));
    if (found === undefined) continue;
    const text = archive.read(found);
    const field = (key) => new RegExp(`^${key}: (.+)$`, 'im').exec(text)[1];
    const { name, version } =
      type === 'npm' ? JSON.parse(text) : { name: field('name'), version: field('version') };
    return { name, version, purl: purlOf(type, name, version) };
  }
  throw new Error(`${archive.path} is not a package or a chart. Move it out of the folder of the release.`);
}

/**
 * @param {string} artifact
 * @returns {Archive}
 */
function open(artifact) {
  if (artifact.endsWith('.whl')) {
    const entries = unzipSync(readFileSync(artifact), { filter: ({ name }) => name.includes('.dist-info/') });
    return { path: artifact, files: Object.keys(entries), read: (file) => strFromU8(entries[file]) };
  }
  const tar = (...args) => execFileSync('tar', args, { encoding: 'utf8' });
  return {
    path: artifact,
    files: tar('-tzf', artifact).split('\n'),
    read: (file) => tar('-xzOf', artifact, file),
  };
}
