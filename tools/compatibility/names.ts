import { readFileSync } from 'node:fs';
import path from 'node:path';

/** A name that programs can rely on, with its place: `['command put', '--file']`. */
export type Name = readonly [group: string, name: string];

export const RELEASED_FILE = 'tools/compatibility/released-names.txt';

/** Reads the names of all releases. A line has a group, a tab, and names separated by spaces. */
export function releasedNames(root: string): Name[] {
  const lines = readFileSync(path.join(root, RELEASED_FILE), 'utf8').split('\n').filter(Boolean);
  return lines.flatMap((line) => {
    const [group = '', names = ''] = line.split('\t');
    return names.split(' ').map((name): Name => [group, name]);
  });
}

export function formatNames(names: readonly Name[]): string {
  const groups = new Map<string, Set<string>>();
  for (const [group, name] of names) groups.set(group, (groups.get(group) ?? new Set()).add(name));
  return [...groups]
    .map(([group, members]) => `${group}\t${[...members].sort().join(' ')}\n`)
    .sort()
    .join('');
}
