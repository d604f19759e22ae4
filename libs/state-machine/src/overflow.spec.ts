import { encodeCommand } from '#codec';
import type { Command, LogIndex, PutOperation, Term } from '#contracts';
import { listOf, MemoryStateStore, sha256 } from '#testkit';
import { ApplyBatch, NEWEST_RULES, Rules, stateDigest } from './index';

/**
 * Goal: a command that never looks at its budget, and exceeds it, is rejected whole, and the replica continues. Method: the
 * log has writes that no route would accept, between two others of the same batch.
 */
const put = (id: string, bodyJson = '1'): PutOperation => ({
  op: 'put',
  id,
  type: 't',
  bodyJson,
  tags: {},
  parents: [],
});
const write = (ns: string, ...operations: PutOperation[]): Command => ({ kind: 'write', ns, operations });
const writeOf = (count: number, bodyJson?: string): Command => ({
  kind: 'write',
  ns: 'large',
  operations: listOf(count, (at) => put(`${at}`, bodyJson)),
});
const RULES: Command = { kind: 'rules', version: Rules.budget };
const NOTHING: Command = { kind: 'expire', limit: 0 };

function applyAll(commands: readonly Command[]): { readonly codes: string[]; readonly digest: string } {
  const store = new MemoryStateStore();
  const batch = new ApplyBatch(store, sha256);
  const codes = commands.map((command, at) => {
    const { outcome } = batch.apply((at + 1) as LogIndex, 1 as Term, encodeCommand(command, 1_000 + at));
    return outcome.kind === 'rejected' ? outcome.code : 'done';
  });
  store.write(batch.finish());
  return { codes, digest: stateDigest(store, sha256) };
}

it.each([
  { name: 'too many changes', first: RULES, command: writeOf(33_000) },
  { name: 'more changes than can be numbered, in a log of 0.3', first: NOTHING, command: writeOf(65_537) },
])('rejects $name', ({ first, command }) => {
  const around = (middle: Command): Command[] => [
    first,
    write('a', put('before')),
    middle,
    write('a', put('after')),
  ];
  expect(applyAll(around(command))).toEqual({
    codes: ['done', 'done', 'payload_too_large', 'done'],
    digest: applyAll(around(NOTHING)).digest,
  });
});

it('rejects too many bytes', () => {
  // Each of these objects counts twice: it is stored, and parsed for the index.
  const indexes: Command = { kind: 'indexes', ns: 'large', paths: ['$.a'] };
  const { codes } = applyAll([RULES, indexes, writeOf(17, `"${'x'.repeat(8_000_000)}"`), writeOf(1)]);
  expect(codes).toEqual(['done', 'done', 'payload_too_large', 'done']);
});

it('applies a commit of 0.3 that exceeds the budget', () => {
  expect(applyAll([writeOf(33_000)]).codes).toEqual(['done']);
});

it('stops at rules that it lacks', () => {
  expect(() => applyAll([{ kind: 'rules', version: NEWEST_RULES + 1 }])).toThrow('upgrade this node');
});
