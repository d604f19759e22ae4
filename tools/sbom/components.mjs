// Lists the third-party code in a bundle. The notices and the SBOM are both written from this list.
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { PackageURL } from 'packageurl-js';

/**
 * @typedef {object} Component
 * @property {string} name
 * @property {string} [version] Missing if the package that embeds the component doesn't state it.
 * @property {string} purl
 * @property {string} [cpe] Scanners find the advisories of C and C++ libraries by this name.
 * @property {string} license An SPDX expression.
 * @property {string} text The license and the notices.
 * @property {Component[]} [embedded] The components that are compiled into this one.
 * @property {boolean} [isNative] The component is part of RocksDB's native module.
 */

/**
 * The code that a package has compiled into its own files, where no metafile shows it. `evidence` states where to look
 * after an update. A component's text is in licenses/, under its name or under `text`.
 * @type {Record<string, {version: string, evidence: string, isNative?: boolean, components: object[]}>}
 */
const EMBEDDED = JSON.parse(readFileSync(path.join(import.meta.dirname, 'embedded.json'), 'utf8'));

const LICENSE_FILE = /^(licen[cs]e|copying)/i;
const NOTICE_FILE = /^(copyright)?notice|\.LICENSE\.txt$/i;

/**
 * Returns the folders of the packages that contribute bytes to a bundle, relative to the working folder of its build.
 * @param {import('esbuild').Metafile[]} metafiles
 * @returns {string[]}
 */
export function bundledPackages(metafiles) {
  const folders = metafiles
    .flatMap(({ outputs }) => Object.values(outputs))
    .flatMap(({ inputs }) => Object.entries(inputs))
    .filter(([, { bytesInOutput }]) => bytesInOutput > 0)
    .flatMap(([file]) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? []);
  return [...new Set(folders)].sort();
}

/**
 * Describes an installed package. Throws if it has no license text, or if embedded.json describes another version.
 * @param {string} folder
 * @returns {Component}
 */
export function componentOf(folder) {
  const read = (file) => readFileSync(path.join(folder, file), 'utf8').trim();
  const { name, version, license } = JSON.parse(read('package.json'));
  if (typeof license !== 'string')
    throw new Error(`${name} ${version} declares no SPDX license. Use another version or package.`);
  const files = readdirSync(folder).sort();
  const licenses = files.filter((file) => LICENSE_FILE.test(file)).map(read);
  const notices = files.filter((file) => NOTICE_FILE.test(file)).map(read);
  const text = [licenses.join('\n\n').trim() || storedText(name), ...notices].join('\n\n');
  return {
    name,
    version,
    purl: purlOf('npm', name, version),
    license,
    text,
    embedded: embeddedIn(name, version),
  };
}

/**
 * @param {string} type
 * @param {string} name In npm, it can start with a scope.
 * @param {string} [version]
 * @returns {string}
 */
export function purlOf(type, name, version) {
  const parts = name.split('/');
  return new PackageURL(type, parts.at(-2), parts.at(-1), version).toString();
}

/**
 * @param {string} host
 * @param {string} hostVersion
 * @returns {Component[]}
 */
function embeddedIn(host, hostVersion) {
  if (!Object.hasOwn(EMBEDDED, host)) return [];
  const { version: reviewed, evidence, isNative, components } = EMBEDDED[host];
  if (reviewed !== hostVersion)
    throw new Error(
      `tools/sbom/embedded.json describes ${host} ${reviewed}, but ${hostVersion} is bundled. Update the entry. ${evidence}`,
    );
  return components.map(
    ({ name, version, license, cpe, text = name, type = isNative ? 'generic' : 'npm' }) => ({
      name,
      version,
      purl: purlOf(type, name, version),
      cpe: cpe && `cpe:2.3:a:${cpe}:${version}:*:*:*:*:*:*:*`,
      license,
      text: storedText(text),
      isNative,
    }),
  );
}

/**
 * @param {string} name
 * @returns {string}
 */
function storedText(name) {
  const file = `licenses/${name.replace('@', '').replace('/', '-')}.txt`;
  const stored = path.join(import.meta.dirname, file);
  if (!existsSync(stored))
    throw new Error(`${name} is bundled without a license text. Copy its license to tools/sbom/${file}.`);
  return readFileSync(stored, 'utf8').trim();
}
