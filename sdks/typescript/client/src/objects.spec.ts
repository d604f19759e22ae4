import path from 'node:path';
import ts from 'typescript';

const PROGRAM = `
import type { ChangeEvent, Client, Filter, LeaveEvent, MergePatch, Patch, Query } from './index.js';

interface Task {
  readonly status: 'open' | 'done';
  readonly owner?: { readonly id: string; readonly since?: number };
  readonly steps: readonly string[];
  readonly data?: Readonly<Record<string, unknown>>;
}
declare const client: Client;
const tasks = client.namespace<Task>('tasks');

const patches: readonly Patch<Task>[] = [
  { body: { status: 'done', owner: null } },
  { body: { owner: { id: 'a', since: null } }, tags: { k: null } },
  { body: null },
  [{ op: 'replace', path: '/body/status', value: 'done' }],
];
for (const patch of patches) void tasks.patch('a', patch);
void tasks.patch('a', { body: { status: 'done' } });
// @ts-expect-error: not a status
void tasks.patch('a', { body: { status: 'closed' } });
// @ts-expect-error: not a field
void tasks.patch('a', { body: { state: 'done' } });
// @ts-expect-error: a required field cannot be removed
void tasks.patch('a', { body: { status: null } });
// @ts-expect-error: not a member of a patch
void tasks.patch('a', { type: 'task', bodies: {} });

const filters: readonly Filter<Task>[] = [
  { where: { '$.status': 'open', '$.owner.id': { in: ['a', 'b'] }, '$.owner.since': { gte: 1 } } },
  { where: { '$.steps[0]': 'x', "$['status']": 'open', '$.steps': { eq: ['x'] }, '$.owner': { exists: false } } },
  { where: { '$.data.any.path': 1 } },
];
for (const filter of filters) tasks.query(filter);
tasks.query({ where: { '$.status': 'open' }, order: '-id' });
// @ts-expect-error: not a status
tasks.query({ where: { '$.status': 'closed' } });
// @ts-expect-error: not a field
void tasks.count({ where: { '$.state': 'open' } });
// @ts-expect-error: not a string
void tasks.search({ filter: { where: { '$.owner.id': { gt: 1 } } } });

// Variables whose literals have become strings.
const change = { body: { status: 'done', owner: null } };
const open = { where: { '$.status': 'open' } };
void tasks.patch('a', change);
tasks.query(open);
// @ts-expect-error: not a list
void tasks.patch('a', { body: { status: change.body.status, steps: 1 } });
// @ts-expect-error: not a number
tasks.query({ where: { '$.owner.since': change.body.status } });

// Values that are declared without the type of a body.
const patch: Patch = { body: { anything: [1] } };
const query: Query = { where: { '$.any.path': { ne: [1] } } };
export async function untyped(any: Patch, merge: MergePatch, filter: Filter, body: Record<string, unknown>) {
  for (const one of [patch, any]) await tasks.patch('a', one);
  await tasks.patch('a', patch);
  await tasks.patch('a', merge);
  await tasks.patch('a', { ...merge, type: 'task' });
  await tasks.patch('a', { body });
  const status: string | undefined = (await tasks.query(query).first())?.body.status;
  tasks.query({ ...query, prefix: status ?? '' });
  tasks.query({ where: query.where ?? {} });
  await Promise.all([tasks.count(filter), tasks.deleteMatching(filter), tasks.erase(filter), tasks.search({ filter })]);
}

export const isLeave = (event: ChangeEvent<Task>): event is LeaveEvent => event.type === 'LEAVE';
export async function watch(): Promise<void> {
  for await (const event of tasks.watch({ type: 'task' })) {
    if (event.type === 'DELETE') continue;
    const status: string = event.body.status + event.object.type;
    if (event.type === 'LEAVE') console.log(status);
  }
}
`;

/**
 * Goal: patches and conditions of `namespace<Task>` fit the type of the body, unless they are declared without one.
 * Method: the compiler checks a program; an expected error that doesn't occur is an error, too.
 */
test('a typed namespace checks literals, and accepts values without a type of the body', () => {
  const file = path.join(__dirname, 'program.ts');
  const options = {
    strict: true,
    types: [],
    skipLibCheck: true,
    target: ts.ScriptTarget.ES2022,
    module: ts.ModuleKind.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
  };
  const host = ts.createCompilerHost(options);
  host.readFile = (name) => (name === file ? PROGRAM : ts.sys.readFile(name));
  const program = ts.createProgram([file], options, host);
  const errors = ts.getPreEmitDiagnostics(program, program.getSourceFile(file));
  expect(ts.formatDiagnostics(errors, host)).toBe('');
}, 120_000);
