// Writes a list of components as notices, and as a software bill of materials (SBOM) in CycloneDX 1.6.
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { purlOf } from './components.mjs';

/** @typedef {import('./components.mjs').Component} Component */

/** Syft and Trivy recognize an SBOM by this extension. */
export const SBOM_EXTENSION = '.cdx.json';

/**
 * Writes licenses.txt and sbom.cdx.json for the npm package with the given manifest.
 * @param {string} folder
 * @param {{name: string, version: string}} manifest
 * @param {Component[]} components
 */
export function writeNoticesAndSbom(folder, { name, version }, components) {
  writeFileSync(path.join(folder, 'licenses.txt'), noticesOf(components));
  const sbom = sbomOf({ name, version, purl: purlOf('npm', name, version) }, components);
  writeFileSync(path.join(folder, `sbom${SBOM_EXTENSION}`), JSON.stringify(sbom, undefined, 2));
}

/**
 * @param {Component[]} components
 * @returns {string}
 */
export function noticesOf(components) {
  const sections = withEmbedded(components).map(({ name, version, license, text }) => {
    const title = version === undefined ? name : `${name} ${version}`;
    return `${'='.repeat(80)}\n${title} (${license})\n\n${text}\n`;
  });
  return ['This software contains the following third-party components.\n', ...sections].join('\n');
}

/**
 * The result has no time and no serial number, so that the same sources yield the same package. Its list is flat, because
 * scanners skip nested components; `dependencies` records which component embeds which.
 * @param {{name: string, version: string, purl: string}} subject
 * @param {Component[]} components
 * @returns {object}
 */
export function sbomOf(subject, components) {
  const all = withEmbedded(components);
  const purlsOf = (parts = []) => [...new Set(parts.map(({ purl }) => purl))];
  return {
    bomFormat: 'CycloneDX',
    specVersion: '1.6',
    version: 1,
    metadata: { component: entryOf({ license: 'Apache-2.0', ...subject }, 'application') },
    components: all.map((component) => entryOf(component, 'library')),
    // An empty entry would state that a component has no dependencies.
    dependencies: [
      { ref: subject.purl, dependsOn: purlsOf(components) },
      ...all.map(({ purl, embedded }) => ({ ref: purl, dependsOn: purlsOf(embedded) })),
    ].filter(({ dependsOn }) => dependsOn.length > 0),
  };
}

/**
 * @param {Omit<Component, 'text'>} component
 * @param {string} type
 * @returns {object}
 */
function entryOf({ name, version, purl, cpe, license }, type) {
  const licenses = [license.includes(' ') ? { expression: license } : { license: { id: license } }];
  return { type, 'bom-ref': purl, name, version, purl, cpe, licenses };
}

/**
 * Lists each component once. An installed package replaces an embedded copy of the same version.
 * @param {Component[]} components
 * @returns {Component[]}
 */
function withEmbedded(components) {
  const all = [...components.flatMap(({ embedded = [] }) => embedded), ...components];
  const byPurl = new Map(all.map((component) => [component.purl, component]));
  return [...byPurl.keys()].sort().map((purl) => byPurl.get(purl));
}
