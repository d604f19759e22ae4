// The steps of a graph. LangGraph stores no list of them, so each one is the difference between two checkpoints.
import { sample } from '../../../api/reads';
import type { History, Link, Step } from '../../decoder';
import { at, listAt, numberAt, textAt } from '../../fields';
import { ERROR, INTERRUPT, isOfUser, keysOf } from './state';
import { channelsOf, CHECKPOINT, type Found, scopeOf, stepOf, type ThreadObjects } from './thread-objects';

const SUBGRAPHS = 1_000;
const START = '__start__';
const SOURCES = new Map([
  ['input', 'Input'],
  ['update', 'Update'],
  ['fork', 'Fork'],
]);

/** A run of a subgraph. Its name is `node:task` for each level, joined by `|`. */
interface Graph {
  readonly name: string;
  readonly scope: string;
}

const linkTo = ({ name, scope }: Graph): Link => ({
  title: name.split('|').at(-1)!.split(':')[0]!,
  step: `${scope}/`,
});

const idOf = ({ object }: Found): string | undefined => textAt(object.body, 'checkpoint_id');
const parentOf = ({ object }: Found): string | undefined => textAt(object.body, 'parent');

export async function historyOf(
  thread: ThreadObjects,
  shown: Found,
  count: number,
): Promise<Omit<History, 'code'>> {
  const own = textAt(shown.object.body, 'checkpoint_ns') ?? '';
  const found: Found[] = [];
  for await (const one of thread.scan(scopeOf(shown.object))) if (found.push(one) > count) break;
  const hasEarlier = found.length > count;
  const graphs = await graphsOf(thread);
  const start = own && `${own}|`;
  const children = graphs.filter(
    ({ name }) => name.startsWith(start) && !/\|\D/.test(name.slice(start.length)),
  );
  const byTask = Map.groupBy(children, ({ name }) => name.slice(start.length).split(/[:|]/)[1]);
  const startedAt = (one: Found | undefined): Link[] =>
    [...new Set(one?.writes.map(({ body }) => textAt(body, 'task_id')))]
      .flatMap((task) => byTask.get(task) ?? [])
      .map(linkTo);

  const byId = new Map(found.map((one) => [idOf(one), one]));
  const firstChildren = new Map(found.map((one) => [parentOf(one), one]));
  const steps: Step[] = [];
  for (const one of found.slice(0, count)) {
    const parent = parentOf(one) === undefined ? undefined : byId.get(parentOf(one));
    const isBranch = firstChildren.get(parentOf(one)) !== one;
    const step = await stepTo(thread, one, parent, isBranch);
    steps.push({ ...step, subgraphs: isBranch ? [] : startedAt(parent) });
  }
  // A subgraph that is still running has no writes in its parent.
  const ended = new Set(found.flatMap(startedAt).map(({ step }) => step));
  const running =
    hasEarlier || idOf(shown) !== idOf(found[0] ?? shown)
      ? []
      : children.map(linkTo).filter(({ step }) => !ended.has(step));
  const next = await nextNodes(thread, shown);
  return {
    // A run that saves only at its end stores an empty checkpoint before its input.
    steps: steps.filter(({ number }) => number !== -2),
    hasEarlier,
    shown: stepOf(shown.object),
    next:
      next.length > 0 ? { title: titleOf(next), subgraphs: [...startedAt(shown), ...running] } : undefined,
    path: [
      { title: 'Graph', step: '' },
      ...graphs
        .filter(({ name }) => start.startsWith(`${name}|`))
        .sort((a, b) => a.name.length - b.name.length)
        .map(linkTo),
    ],
  };
}

async function graphsOf({ namespace, prefix }: ThreadObjects): Promise<Graph[]> {
  const scopes = await namespace
    .prefixes({ prefix: `${prefix}c/`, limit: SUBGRAPHS, pageSize: SUBGRAPHS })
    .all();
  const nameOf = async (scope: string): Promise<string> => {
    // `%ED` may begin a lone surrogate, which is not valid in a URI.
    if (!/^\+|%ED/.test(scope)) return decodeURIComponent(scope);
    const [first] = await sample(namespace, {
      prefix: `${prefix}c/${scope}/`,
      type: CHECKPOINT,
      fields: ['checkpoint_ns'],
    });
    return textAt(first?.body, 'checkpoint_ns') ?? scope;
  };
  return Promise.all(scopes.filter(Boolean).map(async (scope) => ({ scope, name: await nameOf(scope) })));
}

async function stepTo(
  thread: ThreadObjects,
  found: Found,
  parent: Found | undefined,
  isBranch: boolean,
): Promise<Omit<Step, 'subgraphs'>> {
  const { checkpoint, metadata } = await thread.openOrSkip(found);
  const before = parent && (await thread.openOrSkip(parent)).checkpoint;
  const changedIn = (field: string): string[] =>
    keysOf(at(checkpoint, field)).filter(
      (key) =>
        parent && JSON.stringify(at(checkpoint, field, key)) !== JSON.stringify(at(before, field, key)),
    );
  const source = SOURCES.get(textAt(metadata, 'source') ?? '');
  const triggered = changedIn('versions_seen').filter((node) => isOfUser(node) || node === START);
  const sent = parent ? await sentTo(thread, parent) : [];
  const ms = Date.parse(textAt(checkpoint, 'ts') ?? '') - Date.parse(textAt(before, 'ts') ?? '');
  const written =
    parent?.writes.flatMap(({ body }) => listAt(body, 'writes').map((write) => at(write, 0))) ?? [];
  return {
    key: stepOf(found.object),
    parent: parentOf(found) && `${scopeOf(found.object)}/${parentOf(found)}`,
    number: numberAt(metadata, 'step'),
    title: source ?? (titleOf([...triggered.filter((node) => !sent.includes(node)), ...sent]) || 'Step'),
    ts: found.object.created_at ?? found.object.ts,
    // A branch starts at any time after its parent.
    durationMs: source || isBranch || !(ms >= 0) ? undefined : ms,
    hasPause: written.includes(INTERRUPT) || written.includes(ERROR),
    changed: changedIn('channel_versions').filter(isOfUser),
  };
}

async function sentTo(thread: ThreadObjects, found: Found): Promise<string[]> {
  const sends = await thread.value(found, '__pregel_tasks');
  return (Array.isArray(sends) ? sends.flat() : []).flatMap((send) => textAt(send, 'node') ?? []);
}

async function nextNodes(thread: ThreadObjects, found: Found): Promise<string[]> {
  const triggered = channelsOf(found).flatMap((channel) =>
    channel === START ? START : (/^branch:to:(.+)/.exec(channel)?.[1] ?? []),
  );
  return [...triggered, ...(await sentTo(thread, found))];
}

/** For example, `search × 3, plan`. */
const titleOf = (nodes: readonly string[]): string =>
  [...Map.groupBy(nodes, (node) => (node === START ? 'Start' : node))]
    .map(([node, { length }]) => (length > 1 ? `${node} × ${length}` : node))
    .join(', ');
