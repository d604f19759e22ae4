import { execFile } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { promisify } from 'node:util';
import type { Name } from './names';
import { fieldsOf, type Schema } from './schema-names';

const run = promisify(execFile);

/** Returns the commands and options that `--help` lists, at any depth. */
export async function commandNames(root: string, words: readonly string[] = []): Promise<Name[]> {
  const { stdout } = await run(path.join(root, 'bin/agentstate'), [...words, '--help']);
  const entries = (heading: string): string[] =>
    new RegExp(`^${heading}:\\n((?: .*\\n)+)`, 'm').exec(stdout)?.[1]?.match(/(?<=^ {2})\S+( \S+)*/gm) ?? [];
  const group = ['command agentstate', ...words].join(' ');
  const names = entries('Options')
    .flatMap((entry) => entry.match(/(?<![\w-])--?\w[\w-]*/g) ?? [])
    .map((flag): Name => [group, flag]);
  for (const entry of entries('Commands')) {
    const aliases = entry.split(' ')[0]?.split('|') ?? [];
    if (aliases[0] === undefined || aliases[0] === 'help') continue;
    names.push(
      ...aliases.map((alias): Name => [group, alias]),
      ...(await commandNames(root, [...words, aliases[0]])),
    );
  }
  return names;
}

/** Returns the server's variables. The OpenTelemetry SDK reads its own. */
export async function variableNames(root: string): Promise<Name[]> {
  const script = `const { VARIABLES, FILE_VARIABLES } = require('./dist/apps/server/src/config/variables.js');
    [...Object.keys(VARIABLES), ...FILE_VARIABLES.map((name) => name + '_FILE')].join(' ')`;
  const { stdout } = await run(process.execPath, ['--print', script], { cwd: root });
  return stdout
    .trim()
    .split(' ')
    .flatMap((name): Name[] => (name.startsWith('OTEL_') ? [] : [['variables', name]]));
}

/** Returns the chart's values, each with every type or word that it accepts. */
export function chartNames(root: string): Name[] {
  const schema = JSON.parse(
    readFileSync(path.join(root, 'deploy/helm/values.schema.json'), 'utf8'),
  ) as Schema;
  return fieldsOf(schema).flatMap(([name, { type = [], enum: words = [] }]) =>
    [type, words].flat().map((form): Name => [`chart ${name.split('.')[0]}`, `${name}=${String(form)}`]),
  );
}
