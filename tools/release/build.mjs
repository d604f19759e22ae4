// Builds the npm packages and wheels of a release from a built checkout: `npm run release -- [options]`. Every artifact
// in the destination gets an SBOM and a checksum, also a chart that is already there.
import { execFileSync } from 'node:child_process';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { parseArgs } from 'node:util';
import { inRoot } from '../runner/root.mjs';
import { componentOf } from '../sbom/components.mjs';
import { writeNoticesAndSbom } from '../sbom/documents.mjs';
import { writeArtifactSboms } from './artifact-sboms.mjs';
import { writeChecksums } from './checksums.mjs';
import { downloadNativeModule, nativePackageOf, pack, PLATFORMS } from './platforms.mjs';

const { values } = parseArgs({
  options: {
    to: { type: 'string', default: inRoot('dist/release') },
    platform: { type: 'string', multiple: true, default: Object.keys(PLATFORMS) },
    only: { type: 'string', multiple: true, default: ['server', 'wheels', 'sdks'] },
  },
});
const destination = path.resolve(values.to);
const work = mkdtempSync(path.join(os.tmpdir(), 'agentstate-release-'));
const manifest = JSON.parse(readFileSync(inRoot('package.json'), 'utf8'));
/** `npm pack` in the checkout includes the native module of this machine. A release has a package for each platform. */
const NATIVE_MODULE = 'dist/program/rocksdb/build/Release/rocksdb-js.node';
const server = path.join(work, 'server');
const program = path.join(server, 'dist/program');
const components = JSON.parse(readFileSync(inRoot('dist/bundled-packages.json'), 'utf8')).map((folder) =>
  componentOf(inRoot(folder)),
);

try {
  mkdirSync(destination, { recursive: true });
  for (const part of ['bin', 'dist/packages', 'dist/program', 'LICENSE', 'README.md'])
    cpSync(inRoot(part), path.join(server, part), {
      recursive: true,
      filter: (file) => !file.endsWith('.cache'),
    });
  rmSync(path.join(server, NATIVE_MODULE));
  if (values.only.includes('server')) packServer();
  for (const platform of values.platform) {
    const native = downloadNativeModule(platform, mkdtempSync(path.join(work, 'download-')));
    if (values.only.includes('server')) packNativeModule(platform, native);
    if (!values.only.includes('wheels')) continue;
    cpSync(native, path.join(server, NATIVE_MODULE));
    writeNoticesAndSbom(program, manifest, components);
    buildPython('server', ['--wheel'], {
      AGENTSTATE_WHEEL_PROGRAM: server,
      AGENTSTATE_WHEEL_PLATFORM: PLATFORMS[platform],
    });
  }
  if (values.only.includes('sdks')) packSdks();
  writeArtifactSboms(destination);
  writeChecksums(destination);
  console.log(readdirSync(destination).join('\n'));
} finally {
  rmSync(work, { recursive: true });
}

/**
 * The binding's own packages for the platforms declare Node 22, so npm would leave them out on Node 20. Ours contain the
 * same modules, and are installed under their names.
 */
function packServer() {
  const optionalDependencies = Object.fromEntries(
    Object.keys(PLATFORMS).map((one) => [
      nativePackageOf(one),
      `npm:${manifest.name}-${one}@${manifest.version}`,
    ]),
  );
  const forDevelopers = {
    scripts: undefined,
    imports: undefined,
    devDependencies: undefined,
    overrides: undefined,
  };
  const withoutNativeModule = components.map(({ embedded, ...component }) => ({
    embedded: embedded.filter(({ isNative }) => !isNative),
    ...component,
  }));
  writeNoticesAndSbom(program, manifest, withoutNativeModule);
  packWith(server, { ...manifest, ...forDevelopers, optionalDependencies });
}

/**
 * @param {string} platform
 * @param {string} native
 */
function packNativeModule(platform, native) {
  const folder = path.join(work, platform);
  cpSync(native, path.join(folder, 'rocksdb-js.node'));
  cpSync(inRoot('node_modules/@harperfast/rocksdb-js/LICENSE'), path.join(folder, 'LICENSE'));
  const [system, cpu, libc] = platform.split('-');
  const name = `${manifest.name}-${platform}`;
  const binding = components.filter(({ embedded }) => embedded.some(({ isNative }) => isNative));
  writeNoticesAndSbom(folder, { name, version: manifest.version }, binding);
  packWith(folder, {
    name,
    version: manifest.version,
    description: `RocksDB for ${manifest.name} on ${platform}: the native module of @harperfast/rocksdb-js.`,
    license: 'Apache-2.0',
    main: 'rocksdb-js.node',
    os: [system],
    cpu: [cpu],
    libc: libc && [libc],
  });
}

/**
 * @param {string} folder
 * @param {object} itsManifest
 */
function packWith(folder, itsManifest) {
  writeFileSync(path.join(folder, 'package.json'), JSON.stringify(itsManifest, undefined, 2));
  pack(folder, destination);
}

function packSdks() {
  cpSync(inRoot('dist/packages'), destination, { recursive: true });
  for (const name of readdirSync(inRoot('sdks/python')))
    if (name !== 'server' && existsSync(inRoot('sdks/python', name, 'pyproject.toml'))) buildPython(name, []);
}

/**
 * @param {string} name
 * @param {string[]} options
 * @param {Record<string, string>} [variables]
 */
function buildPython(name, options, variables) {
  execFileSync(inRoot('sdks/python/client/check.sh'), ['install'], { stdio: 'inherit' });
  const args = [
    '-m',
    'build',
    '--quiet',
    '--no-isolation',
    '--outdir',
    destination,
    ...options,
    inRoot('sdks/python', name),
  ];
  execFileSync(inRoot('sdks/python/client/.venv/bin/python'), args, {
    stdio: 'inherit',
    env: { ...process.env, ...variables },
  });
}
