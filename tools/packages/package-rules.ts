/** A package in package-lock.json, version 3 of the format. */
export interface LockedPackage {
  readonly version?: string;
  readonly resolved?: string;
  readonly integrity?: string;
  readonly license?: string;
  readonly dev?: boolean;
  readonly optional?: boolean;
  readonly link?: boolean;
  readonly hasInstallScript?: boolean;
  readonly engines?: Readonly<Record<string, string>>;
  readonly dependencies?: Readonly<Record<string, string>>;
  readonly devDependencies?: Readonly<Record<string, string>>;
}

export interface Manifest {
  readonly version?: string;
  /** A string, or one of the older forms that npm used before SPDX. */
  readonly license?: unknown;
  readonly licenses?: unknown;
}

export interface PackageData {
  /** `packages` of the lock file, by folder. The project itself has the empty name. */
  readonly locked: Readonly<Record<string, LockedPackage>>;
  readonly project: Pick<LockedPackage, 'dependencies' | 'devDependencies'>;
  /** Returns the package.json of a folder, or `undefined` if the package isn't installed. */
  readonly installed: (folder: string) => Manifest | undefined;
  /** The folders of the packages whose code is part of the program. */
  readonly bundled: readonly string[];
  readonly npmrc: string;
}

/**
 * Licenses that are compatible with Apache-2.0 and only require their text and notices, which the build collects in
 * `licenses.txt`. Before adding another license, read it and note its conditions here.
 */
const LICENSES: ReadonlySet<string> = new Set([
  'MIT',
  'ISC',
  'BSD-2-Clause',
  'BSD-3-Clause',
  '0BSD',
  'Apache-2.0',
  'BlueOak-1.0.0',
  'Unlicense',
  'CC0-1.0',
  // Used by argparse, a port of the Python module.
  'Python-2.0',
  // The console's font. It must not be sold alone, and a modified font must keep this license.
  'OFL-1.1',
  // Compression libraries in RocksDB. Their origin must not be misrepresented, and modified sources must be marked.
  'Zlib',
  'bzip2-1.0.6',
]);

/** Packages with an install script. `.npmrc` disables all of them; review the script before adding a package. */
const REVIEWED_SCRIPTS: ReadonlyMap<string, string> = new Map([
  ['msgpackr-extract', 'builds from source if no prebuilt binary fits; msgpackr works without it'],
  ['@scarf/scarf', 'reports installations of swagger-ui-dist to its authors'],
  ['protobufjs', 'warns about the form of version ranges in dependent packages'],
  ['@swc/core', 'looks for its native binary, which is a separate package'],
  ['@parcel/watcher', 'builds from source if no prebuilt binary fits; development only'],
  ['esbuild', 'looks for its native binary, which is a separate package'],
  ['unrs-resolver', 'looks for its native binary; development only'],
]);

/**
 * Packages that require a newer Node than this project, although their binaries run on the oldest one that it supports
 * (docs/adr/0080-rocksdb-on-all-platforms.md). npm would leave them out there, because they are optional.
 */
const RUNS_ON_OLDEST_NODE = /^@harperfast\/rocksdb-js/;

/** `npm ci` verifies this digest. Old lock files contain sha1 digests, which are not accepted. */
const STRONG_DIGEST = /^sha512-[A-Za-z0-9+/]{86}==$/;
const PUBLIC_REGISTRY = 'https://registry.npmjs.org/';

/** Returns one line per problem with the project's dependencies. */
export function checkPackages(data: PackageData): readonly string[] {
  const { locked, project, npmrc } = data;
  const root = locked[''] ?? {};
  const found = Object.entries(locked)
    .filter(([folder]) => folder !== '')
    .flatMap(([folder, entry]) =>
      [
        checkSource(entry),
        checkScripts(folder, entry),
        checkEngines(folder, entry),
        checkInstalled(folder, entry, data),
      ]
        .flat()
        .map((problem) => `${nameOf(folder)} ${entry.version ?? ''}: ${problem}`),
    );
  for (const kind of ['dependencies', 'devDependencies'] as const) {
    const [wanted, pinned] = [project[kind] ?? {}, root[kind] ?? {}];
    for (const name of new Set([...Object.keys(wanted), ...Object.keys(pinned)])) {
      if (wanted[name] !== pinned[name])
        found.push(`${name}: package.json requires ${wanted[name]}, package-lock.json ${pinned[name]}`);
    }
  }
  if (!/^ignore-scripts=true$/m.test(npmrc)) found.push('.npmrc: ignore-scripts=true is missing');
  return found;
}

function checkSource({ integrity = 'none', resolved, link }: LockedPackage): readonly string[] {
  if (link === true) return ['is a link, not a package'];
  const problems = STRONG_DIGEST.test(integrity) ? [] : [`its digest is ${integrity}; expected sha512`];
  if (resolved !== undefined && !resolved.startsWith(PUBLIC_REGISTRY))
    problems.push(`comes from ${resolved}`);
  return problems;
}

function checkScripts(folder: string, { hasInstallScript }: LockedPackage): readonly string[] {
  if (hasInstallScript !== true || REVIEWED_SCRIPTS.has(nameOf(folder))) return [];
  return ['has an install script that is not in the list of reviewed scripts'];
}

function checkEngines(folder: string, { engines }: LockedPackage): readonly string[] {
  if (engines === undefined || !RUNS_ON_OLDEST_NODE.test(nameOf(folder))) return [];
  return ['remove its `engines` from package-lock.json, or npm leaves it out on the oldest supported Node'];
}

/** Checks only the packages that are distributed. */
function checkInstalled(folder: string, entry: LockedPackage, data: PackageData): readonly string[] {
  if (!data.bundled.includes(folder)) return [];
  const manifest = data.installed(folder);
  if (manifest === undefined && entry.optional !== true) return ['is not installed'];
  const problems: string[] = [];
  if (manifest !== undefined && manifest.version !== entry.version)
    problems.push(`version ${manifest.version} is installed`);
  const license = manifest === undefined ? (entry.license ?? '') : licenseOf(manifest);
  if (!isAllowed(license)) problems.push(`its license is ${license === '' ? 'unknown' : license}`);
  return problems;
}

/** Returns the package name after the last `node_modules/` of a folder. */
const nameOf = (folder: string): string => folder.slice(folder.lastIndexOf('node_modules/') + 13);

function licenseOf({ license, licenses }: Manifest): string {
  const textOf = (one: unknown): string => {
    const text = typeof one === 'object' && one !== null && 'type' in one ? one.type : one;
    return typeof text === 'string' ? text : '';
  };
  if (Array.isArray(licenses)) return licenses.map(textOf).join(' OR ');
  return textOf(license);
}

/** Evaluates an SPDX expression without nesting: every part of an AND and one part of an OR must be allowed. */
export function isAllowed(expression: string): boolean {
  const bare = expression.replace(/[()]/g, '');
  return bare
    .split(' OR ')
    .some((choice) => choice.split(' AND ').every((license) => LICENSES.has(license.trim())));
}
