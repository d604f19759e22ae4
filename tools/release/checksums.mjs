import { hash } from 'node:crypto';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';

/**
 * @param {string} file
 * @returns {string}
 */
export const sha256Of = (file) => hash('sha256', readFileSync(file));

/**
 * Writes SHA256SUMS for the files of a folder, in the format of `sha256sum`.
 * @param {string} folder
 */
export function writeChecksums(folder) {
  const lines = readdirSync(folder, { withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name !== 'SHA256SUMS')
    .map(({ name }) => name)
    .sort()
    .map((name) => `${sha256Of(path.join(folder, name))}  ${name}\n`);
  writeFileSync(path.join(folder, 'SHA256SUMS'), lines.join(''));
}
