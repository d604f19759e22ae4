import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';

/**
 * Returns the folders of the packages that a bundle contains, relative to the working folder of its build.
 * @param {import('esbuild').Metafile} metafile
 * @returns {string[]}
 */
export function bundledPackages({ inputs }) {
  const folders = Object.keys(inputs).flatMap(
    (file) => /^.*node_modules\/(?:@[^/]+\/)?[^/]+/.exec(file) ?? [],
  );
  return [...new Set(folders)].sort();
}

/**
 * Returns the licenses and notices of packages whose code is distributed without their folders.
 * @param {string[]} folders
 * @returns {string}
 */
export function licensesOf(folders) {
  const texts = folders.map((folder) => {
    const read = (file) => readFileSync(path.join(folder, file), 'utf8');
    const { name, version, license } = JSON.parse(read('package.json'));
    const files = readdirSync(folder).filter((file) => /^(licen[cs]e|notice)|\.LICENSE\.txt$/i.test(file));
    return [`${name} ${version} (${license})`, ...files.map(read)].join('\n\n');
  });
  return texts.join('\n\n');
}
