import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { inRoot } from '../runner/root.mjs';

/** The platforms of the RocksDB binding on which the server runs, with their tags for Python wheels. */
export const PLATFORMS = {
  'linux-x64-glibc': 'manylinux_2_34_x86_64',
  'linux-arm64-glibc': 'manylinux_2_34_aarch64',
  'linux-x64-musl': 'musllinux_1_2_x86_64',
  'linux-arm64-musl': 'musllinux_1_2_aarch64',
  'darwin-x64': 'macosx_26_0_x86_64',
  'darwin-arm64': 'macosx_26_0_arm64',
};

/**
 * The name under which the binding looks for its native module.
 * @param {string} platform
 * @returns {string}
 */
export const nativePackageOf = (platform) => `@harperfast/rocksdb-js-${platform}`;

/**
 * Downloads the native module that package-lock.json pins into an empty folder, and returns its path.
 * @param {string} platform
 * @param {string} folder
 * @returns {string}
 */
export function downloadNativeModule(platform, folder) {
  const name = nativePackageOf(platform);
  const pinned = JSON.parse(readFileSync(inRoot('package-lock.json'), 'utf8')).packages[
    `node_modules/${name}`
  ];
  const { filename, integrity } = pack(`${name}@${pinned.version}`, folder);
  if (integrity !== pinned.integrity) throw new Error(`${name} differs from the one in package-lock.json`);
  execFileSync('tar', ['-xzf', filename], { cwd: folder });
  return path.join(folder, 'package/rocksdb-js.node');
}

/**
 * Writes the tarball of a package folder, or of a package in the registry, into `destination`.
 * @param {string} source
 * @param {string} destination
 * @returns {{filename: string, integrity: string}}
 */
export function pack(source, destination) {
  const args = ['pack', source, '--json', '--ignore-scripts', '--prefer-offline', '--loglevel=error'];
  return JSON.parse(execFileSync('npm', args, { cwd: destination, encoding: 'utf8' }))[0];
}
