import { readFileSync } from 'node:fs';
import { rm, symlink } from 'node:fs/promises';
import path from 'node:path';
import { Project, ROOT } from '../../tools/adapters/project';
import type { Scratch } from '../../tools/launcher/scratch';
import { hasCommit, unpackCommit } from '../launcher/released-commits';

export interface Release {
  /** Its version. The three releases of 0.1.0 have the names of their commits, as in the upgrade steps. */
  readonly name: string;
  readonly commit: string;
  /** Its tests are not run. */
  readonly onlyManual?: boolean;
}

/** Newest first. */
export const RELEASES = JSON.parse(
  readFileSync(path.join(ROOT, 'tools/checks/releases.json'), 'utf8'),
) as readonly Release[];

/** Defines tests for each release, or only for the one that `RELEASE` names. */
export function describeReleases(releases: readonly Release[], define: (release: Release) => void): void {
  const selected = releases.filter(({ name }) => name === (process.env['RELEASE'] ?? name));
  describe.each(selected)('$name', (release) => {
    if (hasCommit(release.commit)) define(release);
    else test.skip('left out: this clone lacks the commit of the release', () => undefined);
  });
}

/** Returns a folder with the files of a release, in which the server and the npm packages are today's. */
export async function checkOut(scratch: Scratch, { commit }: Release): Promise<Project> {
  const tree = await Project.temporary(scratch);
  unpackCommit(commit, tree.folder);
  for (const part of ['bin', 'dist', 'node_modules', 'package.json']) {
    await rm(tree.path(part), { recursive: true, force: true });
    await symlink(path.join(ROOT, part), tree.path(part));
  }
  return tree;
}
