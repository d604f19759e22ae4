import { readFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import type { Scratch } from '../launcher/scratch';
import { NPM_INSTALL, Project, ROOT } from './project';

export const SDKS = path.join(ROOT, 'sdks/typescript');
const NODE_PACKAGE = `node-${process.platform}-${process.arch}`.replace('darwin-arm64', 'bin-darwin-arm64');

/** Installs a version of Node, and returns its path. */
export async function installNode(scratch: Scratch, version: string): Promise<string> {
  const project = await Project.create(scratch, `node-${version}`);
  await project.prepare(async () => {
    await resetManifest(project);
    await project.run('npm', [...NPM_INSTALL, '--no-bin-links', `${NODE_PACKAGE}@${version}`]);
  });
  return project.path(`node_modules/${NODE_PACKAGE}/bin/node`);
}

export async function resetManifest(project: Project): Promise<void> {
  await writeFile(project.path('package.json'), '{"private":true,"type":"module"}');
}

/** Returns the dependencies of an adapter as `name@version`, with the exact versions that it is tested with. */
export function pinsOf(adapter: string, kind: 'devDependencies' | 'peerDependencies'): string[] {
  const text = readFileSync(path.join(SDKS, adapter, 'package.json'), 'utf8');
  const manifest = JSON.parse(text) as Record<typeof kind, Record<string, string>>;
  const pins = Object.entries(manifest.devDependencies).filter(([name]) => name in manifest[kind]);
  return pins.map((pin) => pin.join('@'));
}

/** Loads one of the project's packages in both module formats. */
export async function load(project: Project, node: string, name: string): Promise<void> {
  await project.run(node, ['--eval', `require('@agentstate/${name}'); import('@agentstate/${name}');`]);
}
