import { execFile } from 'node:child_process';
import { once } from 'node:events';
import path from 'node:path';
import { promisify } from 'node:util';
import type { AgentStateSaver } from '@agentstate/langgraph';
import type { RunnableConfig } from '@langchain/core/runnables';
import { client, emptySaver, history, put, THREAD, values, written } from './threads.js';

let namespace: string;
let saver: AgentStateSaver;
beforeEach(() => void ({ namespace, saver } = emptySaver()));

const refused = (write: Promise<unknown>) =>
  expect(write).rejects.toMatchObject({ isStaleWriteOwnerError: true, threadId: 't' });

/** Goal: the 15 clauses of langchain-ai/langgraph#8894 hold. They are numbered in its order. */
describe('write ownership', () => {
  let stale: AgentStateSaver;
  let owner: AgentStateSaver;
  let first: RunnableConfig;
  beforeEach(async () => {
    stale = await saver.claimWriteOwnership('t');
    first = await put(stale, THREAD);
    owner = await saver.claimWriteOwnership('t');
  });
  afterEach(() => void vi.useRealTimers());

  it('1, 2, 3, 13: the new owner stores checkpoints and writes', async () => {
    await owner.putWrites(await put(owner, first, { a: 1 }), [['a', 2]], 'task');
    expect([await values(saver), await written(saver)]).toEqual([{ a: 1 }, [2]]);
  });

  it('4, 5, 7, 8: stale checkpoints and writes are refused and not stored', async () => {
    await refused(put(stale, first, { a: 1 }));
    await refused(stale.putWrites(first, [['a', 1]], 'task'));
    await refused(stale.deleteThread('t'));
    expect(await client.count(namespace, { type: 'langgraph.checkpoint' })).toBe(1);
  });

  it('6: a stale owner cannot fork the thread', async () => {
    const second = await put(owner, first);
    await refused(put(stale, first));
    expect(await history(saver)).toMatchObject([{ config: second }, { config: first }]);
  });

  it.each(['a', '__resume__'])('9, 10: a stale write to %s replaces nothing', async (channel) => {
    await owner.putWrites(first, [[channel, 'new']], 'task');
    await refused(stale.putWrites(first, [[channel, 'old']], 'task'));
    expect(await written(saver)).toEqual(['new']);
  });

  it('11: an owner stays stale, even after a deletion', async () => {
    await refused(stale.checkWriteOwnership());
    await saver.deleteThread('t');
    await refused(put(stale, first));
  });

  it('12: each thread has its own owner', async () => {
    const other = await saver.claimWriteOwnership('other');
    await put(owner, first);
    await expect(put(other, first)).rejects.toThrow('claim thread "t"');
  });

  it('14: the owner may repeat a write', async () => {
    await Promise.all([1, 2].map(() => owner.putWrites(first, [['a', 1]], 'task')));
    await owner.checkWriteOwnership();
    expect(await written(saver)).toEqual([1]);
  });

  it('15: reads need no ownership', async () => {
    for (const reader of [saver, stale]) expect(await history(reader)).toMatchObject([{ config: first }]);
  });

  it('is renewed by a write after an hour', async () => {
    const before = await client.leaseHolder(namespace, 'thread/t/');
    vi.setSystemTime(Date.now() + 3_700_000);
    await refused(put(stale, first));
    await history(saver);
    await put(owner, first);
    expect((await client.leaseHolder(namespace, 'thread/t/')).expires_at).not.toBe(before.expires_at);
  });

  it('can come from any lease', async () => {
    const lease = await client.lease(namespace, 'job', { ttlSeconds: 600 });
    await put(saver.fencedBy('t', lease), first);
    await lease.release();
    await refused(put(saver.fencedBy('t', lease), first));
  });
});

/** Method: two processes resume one thread. The first is frozen inside a node until the second has finished. */
it.each(['sync', 'async'])('refuses a worker that wakes up late, with durability %s', async (durability) => {
  const start = () =>
    promisify(execFile)(process.execPath, [
      path.join(import.meta.dirname, 'worker.mjs'),
      namespace,
      durability,
    ]);
  const late = start();
  onTestFinished(() => void late.child.kill('SIGKILL'));
  await Promise.race([once(late.child.stdout!, 'data'), late]);
  late.child.kill('SIGSTOP');
  const punctual = start();
  punctual.child.stdin?.end('punctual');
  await punctual;
  const before = await history(saver);
  late.child.kill('SIGCONT');
  late.child.stdin?.end('late');
  expect((await late).stderr).toBe('StaleWriteOwnerError\n');
  expect(await history(saver)).toEqual(before);
  expect(await values(saver)).toEqual({ author: 'punctual' });
});
