import path from 'node:path';
import { folderOf, importsOf } from './imports';
import { CODE, type Finding, servesTests, type Rule } from './project';

const L0 = ['contracts', 'codec'];
const L1 = ['raft', 'state-machine'];
const L2 = ['replication', 'watch'];
const L3 = ['wal', 'storage', 'snapshots', 'backup', 'transport', 'nats', 'search'];

/** The libraries that each library may import. Every library must be in this table; see ARCHITECTURE.md. */
const ALLOWED: Readonly<Record<string, readonly string[]>> = {
  contracts: [],
  codec: ['contracts'],
  ...Object.fromEntries(L1.map((lib) => [lib, L0])),
  watch: [...L0, 'state-machine'],
  replication: [...L0, ...L1, 'watch'],
  ...Object.fromEntries(L3.map((lib) => [lib, [...L0, ...L1, ...L2]])),
  testkit: [...L0, ...L1, ...L2, ...L3],
  tokens: ['contracts'],
  client: [],
  telemetry: [],
  // A client of the HTTP API, also inside the server.
  mcp: ['contracts', 'client'],
};

const PURE = new Set([...L0, ...L1]);
/** Packages that only `apps/` may import. */
const APP_PACKAGES = /^(@nestjs\/|@fastify\/|fastify$|reflect-metadata$|rxjs|class-validator$)/;
/** The only import between programs: `agentstate serve` runs the server. */
const SERVER_ENTRY = /\/server\/src\/run(\.js)?$/;

/** Libraries import only lower layers, only through their index.ts, and never NestJS. */
export const layers: Rule = (project) =>
  project.matching(CODE).flatMap((file) => {
    const owner = ownerOf(file);
    if (owner === undefined) return [];
    return importsOf(project, file).flatMap(({ specifier, line }): Finding[] => {
      const message =
        owner.lib === undefined ? checkApp(file, specifier) : checkLib(owner.lib, file, specifier);
      return message === undefined ? [] : [{ file, line, message }];
    });
  });

interface Owner {
  readonly lib?: string;
}

function ownerOf(file: string): Owner | undefined {
  if (file.startsWith(`${folderOf('client')}/`)) return { lib: 'client' };
  const lib = /^libs\/([^/]+)\//.exec(file)?.[1];
  if (lib !== undefined) return { lib };
  return file.startsWith('apps/') ? {} : undefined;
}

function checkLib(lib: string, file: string, specifier: string): string | undefined {
  const allowed = ALLOWED[lib];
  if (allowed === undefined) return `libs/${lib} has no layer: add it to tools/tidy/layers.ts`;
  if (specifier.startsWith('.')) {
    const inside = targetOf(file, specifier).startsWith(`${folderOf(lib)}/`);
    return inside ? undefined : `${specifier} is outside ${folderOf(lib)}: import other libraries as #name`;
  }
  if (specifier.startsWith('#')) {
    const wanted = specifier.slice(1);
    if (wanted.includes('/')) return `${specifier} is internal to a library: import #${wanted.split('/')[0]}`;
    if (allowed.includes(wanted)) return undefined;
    // Tests may also import their own library by its name.
    if (servesTests(file) && (wanted === 'testkit' || wanted === lib)) return undefined;
    return `libs/${lib} may not import ${specifier}, which is not in a lower layer`;
  }
  if (servesTests(file)) return undefined;
  if (PURE.has(lib)) return `libs/${lib} is pure and may not import ${specifier}`;
  return APP_PACKAGES.test(specifier) ? `only apps/ may import ${specifier}` : undefined;
}

function checkApp(file: string, specifier: string): string | undefined {
  if (specifier.startsWith('.')) {
    const app = file.split('/').slice(0, 2).join('/');
    const target = targetOf(file, specifier);
    if (target.startsWith(`${app}/`) || target === 'package.json') return undefined;
    // Build scripts and test servers are not part of a program.
    if (/^apps\/[^/]+\/(build\.mjs$|test\/)/.test(file)) return undefined;
    if (app === 'apps/cli' && SERVER_ENTRY.test(target)) return undefined;
    return `${specifier} is outside ${app}`;
  }
  if (!specifier.startsWith('#')) return undefined;
  const wanted = specifier.slice(1);
  if (wanted.includes('/')) return `${specifier} is internal to a library: import #${wanted.split('/')[0]}`;
  if (wanted === 'testkit' && !servesTests(file)) return 'only tests may import #testkit';
  if (wanted !== 'client' && file.startsWith('apps/console/')) return 'the console may import only #client';
  if (wanted === 'client' && file.startsWith('apps/server/')) return 'the server may not import #client';
  return ALLOWED[wanted] === undefined ? `${specifier} is not a library of this project` : undefined;
}

const targetOf = (file: string, specifier: string): string =>
  path.posix.join(path.posix.dirname(file), specifier);
