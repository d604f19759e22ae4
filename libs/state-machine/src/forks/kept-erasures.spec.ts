/** Goal: a fork that replaces a namespace keeps its erasures in effect, and their receipts. Method: real commands, metered. */
import { type CommandOutcome, commitSeq, type ErasureStatus, type ForkStep } from '#contracts';
import { listOf, MeteredGroup } from '#testkit';
import { evaluateRead, nextRowErasure, readNamespace, Rules, Table } from '../index';
import { encodeRow, erasureKey, readErasures } from '../rows/erasure-rows';
import { SHARE_BYTES } from '../store/budget';

const NS = 'tenant';

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
});

const numberOf = (): number => readNamespace(group.store, NS)!.number;
const step = (ns: string, one: ForkStep): CommandOutcome =>
  group.apply({ kind: 'fork', ns, step: one, entries: [] }).outcome;
const link = (fork: string): CommandOutcome => step(NS, { action: 'link', fork });

function erase(whileRemoving?: () => void): number {
  group.succeed({ kind: 'erasure', ns: NS, filter: { prefix: 'ada' } });
  const id = group.commitSeq;
  whileRemoving?.();
  while (nextRowErasure(group.store, numberOf()))
    group.succeed({ kind: 'erasureStep', ns: NS, id, limit: 9, limitBytes: 1e6 });
  return id;
}

/** Returns the kind of the last result, or the code of the rejection. */
function forkBack(from: string, afterBegin?: () => void): string {
  let outcome = step(NS, { action: 'begin', id: from, source: { ns: from, seq: 0 }, indexes: [] });
  afterBegin?.();
  const replacedSeq = readNamespace(group.store, NS)!.commitSeq;
  while (outcome.kind === 'done' && outcome.results[0]?.kind === 'draft') {
    const draft = { number: outcome.results[0].number, id: from };
    outcome = step(NS, { action: 'finish', draft, request: from, replacedSeq });
  }
  return outcome.kind === 'done' ? outcome.results[0]!.kind : outcome.code;
}

/** Stores copies of a row below the id of its erasure, which is faster than that many erasures. */
function addEarlier(table: number, count: number, row: Parameters<typeof encodeRow>[0]): void {
  const puts = listOf(
    count,
    (at) => [erasureKey(table, numberOf(), at + 1), encodeRow({ ...row, id: at + 1 })] as const,
  );
  group.store.write({ puts, deletes: [] });
}

function skipPositions(count: number): void {
  group.succeed({
    kind: 'ownership',
    ns: 'other',
    generation: 1,
    state: 'owned',
    seqFloor: commitSeq(count),
  });
}

it('accepts only a copy of its target that was made after the last erasure', () => {
  link('before');
  erase(() => link('during'));
  link('after');
  for (const from of ['before', 'during', 'unrelated']) expect(forkBack(from)).toBe('namespace_not_empty');
  expect(forkBack('after')).toBe('forked');
  expect(forkBack('before')).toBe('namespace_not_empty');
  link('later');
  expect(forkBack('later', erase)).toBe('namespace_not_empty');
});

it('copies any number of receipts within the budget of each commit', () => {
  const count = 20_000;
  skipPositions(count);
  const id = erase();
  const provenance = { by: 'x'.repeat(1_000) };
  const receipt: ErasureStatus = { id, state: 'done', startedMs: 1, objects: 1, versions: 1, nodes: [] };
  addEarlier(Table.erasureReceipts, count, { ...receipt, provenance });
  link('copy');
  expect(forkBack('copy')).toBe('forked');
  expect(Math.max(...group.costs.map(({ writtenBytes }) => writtenBytes))).toBeLessThan(SHARE_BYTES);
  group.expireDue();
  const kinds = listOf(
    count + 1,
    (at) => evaluateRead(group.store, { kind: 'erasure', ns: NS, id: at + 1 }).kind,
  );
  expect(new Set(kinds)).toEqual(new Set(['erasure']));
});

it('waits while more erasures are queued than one commit can move', () => {
  const count = 20_000;
  skipPositions(count);
  erase();
  addEarlier(Table.erasures, count, readErasures(group.store, numberOf())[0]!);
  link('copy');
  expect(forkBack('copy')).toBe('not_ready');
  expect(readErasures(group.store, numberOf())).toHaveLength(count + 1);
});
