// Goal: a session behaves like the SDK's MemorySession, also with many writers, large items and crashes. Method: use it
// against a real node, and run other calls between two of its requests.
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { Client, ConflictError, IntegrityError } from '@agentstate/client';
import { listSessions, searchSessions } from '@agentstate/client/session-log';
import { AgentStateSession } from '@agentstate/openai-agents';
import {
  type AgentInputItem,
  MemorySession,
  type SessionHistoryTransactionArgs,
  UserError,
} from '@openai/agents-core';
import fc from 'fast-check';

const client = new Client();
const LARGE = '😀"€'.repeat(150_000);
let namespace: string;
beforeEach(() => void (namespace = randomUUID()));

/** Instances share nothing but the server, like those of different processes. */
const open = (sessionId = 's', through = client): AgentStateSession =>
  new AgentStateSession(through, { namespace, sessionId });
const items = (...texts: string[]): AgentInputItem[] => texts.map((content) => ({ role: 'user', content }));
const numbers = (length: number): string[] => Array.from({ length }, (_, index) => `${index}`);

function append(operationId: string, added: AgentInputItem[]): SessionHistoryTransactionArgs {
  return { operationId, transaction: { type: 'append_items', items: added } };
}

function replace(
  operationId: string,
  expectedSuffix: AgentInputItem[],
  replacement: AgentInputItem[],
): SessionHistoryTransactionArgs {
  return { operationId, transaction: { type: 'replace_suffix', expectedSuffix, replacement } };
}

/** Opens a session that runs `interruption` before its first request whose URL or body contains `text`. */
function interrupted(
  text: string,
  interruption: (send: () => Promise<Response>) => Promise<unknown>,
): AgentStateSession {
  let isDone = false;
  const send: typeof fetch = async (url, request) => {
    if (!isDone && `${url as string} ${request?.body as string}`.includes(text)) {
      isDone = true;
      await interruption(() => fetch(url, request));
    }
    return fetch(url, request);
  };
  return open('s', new Client({ fetch: send }));
}

test('random calls have the same results as with MemorySession', async () => {
  type Call = (session: AgentStateSession | MemorySession) => Promise<unknown>;
  const some = fc.array(fc.constantFrom('a', 'b'), { maxLength: 3 }).map((texts) => items(...texts));
  const id = fc.constantFrom(...numbers(6));
  const transaction = fc.oneof(
    fc.tuple(id, some).map((args) => append(...args)),
    fc.tuple(id, some, some).map((args) => replace(...args)),
  );
  const call = fc.oneof(
    {
      weight: 4,
      arbitrary: some.map(
        (added): Call =>
          (session) =>
            session.addItems(added),
      ),
    },
    {
      weight: 6,
      arbitrary: transaction.map(
        (args): Call =>
          (session) =>
            session.applyHistoryTransaction(args),
      ),
    },
    {
      weight: 2,
      arbitrary: fc.integer({ min: -1, max: 6 }).map(
        (limit): Call =>
          (session) =>
            session.getItems(limit),
      ),
    },
    { weight: 3, arbitrary: fc.constant<Call>((session) => session.popItem()) },
    { weight: 1, arbitrary: fc.constant<Call>((session) => session.clearSession()) },
  );
  const model = new MemorySession();
  const seed = 1;
  for (const [step, run] of fc.sample(call, { seed, numRuns: 300 }).entries()) {
    const outcome: Call = async (session) => [
      await run(session).catch((error: unknown) => (error instanceof UserError ? 'rejected' : error)),
      await session.getItems(),
    ];
    expect(await outcome(open()), `seed ${seed}, step ${step}`).toEqual(await outcome(model));
  }
});

describe('concurrent', () => {
  test('pops never return the same item', async () => {
    for (const turn of numbers(10)) await open().addItems(items(`${turn}a`, `${turn}b`, `${turn}c`));
    const stored = await open().getItems();
    const popped = (await Promise.all(numbers(33).map(() => open().popItem()))).filter(Boolean);
    expect(popped).toHaveLength(30);
    expect(popped).toEqual(expect.arrayContaining(stored));
    expect(await client.count(namespace)).toBe(1);
  });

  test('appends are all stored, each in one piece', async () => {
    await Promise.all(numbers(20).map((text) => open().addItems(items(text, text))));
    const stored = await open().getItems();
    const first = stored.filter((_, index) => index % 2 === 0);
    expect(new Set(first)).toEqual(new Set(items(...numbers(20))));
    expect(stored).toEqual(first.flatMap((item) => [item, item]));
  });

  test('calls on one instance keep their order', async () => {
    const session = open();
    await Promise.all(numbers(20).map((text) => session.addItems(items(text))));
    expect(await session.getItems()).toEqual(items(...numbers(20)));
  });

  test('repeats of a transaction apply it once', async () => {
    for (const args of [append('1', items('a', 'b')), replace('2', items('b'), items('c'))])
      await Promise.all(numbers(8).map(() => open().applyHistoryTransaction(args)));
    expect(await open().getItems()).toEqual(items('a', 'c'));
  });

  test('replacements of one suffix have one winner', async () => {
    await open().addItems(items('a'));
    const results = await Promise.allSettled(
      numbers(8).map((id) => open().applyHistoryTransaction(replace(id, items('a'), items(id)))),
    );
    const winners = numbers(8).filter((_, index) => results[index]?.status === 'fulfilled');
    expect(await open().getItems()).toEqual(items(...winners));
  });

  test('changes make a read start again', async () => {
    await open().addItems(items('a'));
    const reader = interrupted('/chunk/0', async () => {
      await open().replaceHistoryWithCompaction(items('b'));
      await open().addItems(items('c'));
    });
    expect(await reader.getItems(5)).toEqual(items('b', 'c'));
  });

  test('appends survive the cleanup of an earlier clear', async () => {
    await open().addItems(items('a'));
    await interrupted('/prefixes', () => open().addItems(items('b'))).clearSession();
    expect(await open().getItems()).toEqual(items('b'));
    expect(await client.count(namespace)).toBe(2);
  });
});

test('a pop whose response is lost removes one item', async () => {
  await open().addItems(items('a', 'b'));
  const session = interrupted('"ops"', (send) =>
    send().then(() => Promise.reject(new TypeError('fetch failed'))),
  );
  expect([await session.popItem(), ...(await session.getItems())]).toEqual(items('b', 'a'));
});

describe('an item above the request limit', () => {
  test('can be read and popped, which deletes its parts', async () => {
    await open().addItems(items('a', LARGE, 'b'));
    expect(await open().getItems(2)).toEqual(items(LARGE, 'b'));
    expect([await open().popItem(), await open().popItem()]).toEqual(items('b', LARGE));
    expect(await client.count(namespace)).toBe(2);
  });

  test('is invisible before its commit, and follows a faster append', async () => {
    let seen: unknown;
    await interrupted('/chunk/0', async () => {
      await open().addItems(items('a'));
      seen = await open().getItems();
    }).addItems(items(LARGE));
    expect(seen).toEqual(items('a'));
    expect(await open().getItems()).toEqual(items('a', LARGE));
  });

  test('is complete if the session is cleared during its upload', async () => {
    await interrupted('/chunk/0', () => open().clearSession()).addItems(items(LARGE));
    expect(await open().getItems()).toEqual(items(LARGE));
  });
});

test('a transaction can replace more chunks than a batch has operations', async () => {
  for (const text of numbers(140)) await open().addItems(items(text));
  await open().applyHistoryTransaction(replace('1', items(...numbers(140).slice(1)), items('a')));
  expect(await open().getItems()).toEqual(items('0', 'a'));
  expect(await client.count(namespace), 'the head, two chunks and the operation').toBe(4);
});

test('bytes and odd keys are preserved, and the order of keys is irrelevant', async () => {
  const providerData = {
    image: new Uint8Array([0, 255]),
    own: { $bytes: 'AA==', $$bytes: 1, ['__proto__']: 2 },
  };
  await open().addItems([{ role: 'user', content: '', providerData }]);
  const reordered: AgentInputItem[] = [{ providerData, content: '', role: 'user' }];
  expect(await open().getItems()).toEqual(reordered);
  await open().applyHistoryTransaction(replace('1', reordered, []));
  expect(await open().getItems()).toEqual([]);
});

test('invalid transactions store nothing', async () => {
  for (const args of [
    append(' ', []),
    append('1', [{} as never]),
    { operationId: '1', transaction: {} as never },
  ])
    await expect(open().applyHistoryTransaction(args)).rejects.toThrow(UserError);
  expect(await client.count(namespace)).toBe(0);
});

test('any string can be a session id', async () => {
  const ids = ['', 'a', 'a/log', '..', '\0', '\ud800', '\ud801', '😀'.repeat(999)];
  for (const id of ids) await open(id).addItems(items(id));
  for (const id of ids) {
    expect(await open(id).getItems()).toEqual(items(id));
    await open(id).clearSession();
  }
  expect(await client.count(namespace)).toBe(0);
});

test('a session starts empty after a deletion that only removed its head', async () => {
  for (const id of 'ab') await open().applyHistoryTransaction(append(id, items(id)));
  await client.delete(namespace, 's/head');
  await open().applyHistoryTransaction(append('b', items('c')));
  expect(await open().getItems()).toEqual(items('c'));
  await open().clearSession();
  expect(await client.count(namespace)).toBe(0);
});

test('a missing chunk and an unknown format are reported', async () => {
  await open().addItems(items('a'));
  await client.deleteMatching(namespace, { prefix: 's/log/' });
  await expect(open().getItems()).rejects.toThrow(IntegrityError);
  await client.put(namespace, { id: 's/head', body: { format: 3 } });
  await expect(open().addItems(items('a'))).rejects.toThrow('unknown format');
});

test.each([NaN, -Infinity, 2n ** 60n])('%s is named, and nothing is stored', async (cost) => {
  const odd: AgentInputItem = { role: 'user', content: 'b', providerData: { cost } };
  await expect(open().addItems([...items('a'), odd])).rejects.toThrow(`${cost} (in "cost")`);
  expect(await open().getItems()).toEqual([]);
});

test('a session is listed with its last message, status and expiry', async () => {
  const listed = async (status: string, role: string, text: string): Promise<void> =>
    expect(await listSessions(client, namespace)).toMatchObject([
      { sessionId: 'a/b', status, lastMessage: { role, text }, expiresAt: expect.any(Date) as Date },
    ]);
  const session = new AgentStateSession(client, { namespace, sessionId: 'a/b', ttlMinutes: 10 });
  const call = { type: 'function_call', callId: '1', name: 'refund', arguments: '{}' } as const;
  const output = { type: 'text', text: 'paid' } as const;
  const result = { ...call, type: 'function_call_result', status: 'completed', output } as const;
  await session.addItems([...items('My kettle leaks'), call]);
  await listed('waiting', 'user', 'My kettle leaks');
  await session.addItems([result]);
  await listed('idle', 'tool', 'paid');
  await session.popItem();
  await listed('waiting', 'user', 'My kettle leaks');
  await session.applyHistoryTransaction(append('1', [call, result]));
  await listed('idle', 'tool', 'paid');
  expect(await searchSessions(client, namespace, 'kettles')).toMatchObject([{ text: 'My kettle leaks' }]);
  expect((await client.list(namespace).all()).filter((one) => !one.ttl_seconds)).toEqual([]);
});

describe('in a pool', () => {
  const items: AgentInputItem[] = [{ role: 'user', content: 'hi' }];

  /** Returns the session of a run, and its id. The handler returns after `until`. */
  async function boundSession(until?: Promise<void>, through = client): Promise<[AgentStateSession, string]> {
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    await client.runs(namespace).send('s', null);
    return new Promise((resolve) => {
      void client.runs(`${namespace}*`).serve(
        async (run) => {
          resolve([
            new AgentStateSession(through, { namespace: `${namespace}*`, sessionId: 's' }).forRun(run),
            run.id,
          ]);
          await until;
        },
        { signal: stop.signal, onError: () => undefined },
      );
    });
  }

  it('takes items after its run, until the tenant is removed', async () => {
    const [session, id] = await boundSession();
    await client.runs(namespace).wait(id);
    await session.addItems(items);
    await client.removeNamespace(namespace, { wait: true });
    await expect(session.addItems(items)).rejects.toMatchObject({ code: 'fence_stale' });
  });

  it('erases its run once that is done, and then refuses items', async () => {
    const [session, id] = await boundSession();
    await client.runs(namespace).wait(id);
    await session.erase();
    await expect.poll(() => client.runs(namespace).list(), { timeout: 60_000 }).toEqual([]);
    await expect(session.addItems(items)).rejects.toMatchObject({ code: 'fence_stale' });
  });

  it('refuses a late write that an erasure overtakes', async () => {
    let erasure: Promise<unknown> | undefined;
    const send: typeof fetch = async (url, request) => {
      if ((url as string).endsWith('/batch')) await (erasure ??= open().erase());
      return fetch(url, request);
    };
    const [session, id] = await boundSession(undefined, new Client({ fetch: send }));
    await client.runs(namespace).wait(id);
    await expect(session.addItems(items)).rejects.toMatchObject({ code: 'fence_stale' });
    expect(await open().getItems()).toEqual([]);
  });

  /** Starts a pool. The result sends a run, and returns the session that it has created and its async context. */
  function namedSessions(until?: Promise<void>) {
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    const started = new Map<string, [AgentStateSession, ReturnType<typeof AsyncLocalStorage.snapshot>]>();
    void client.runs(`${namespace}*`).serve(
      async (run) => {
        const session = new AgentStateSession(client, { namespace: run.namespace, sessionId: 's' });
        started.set(run.id, [session, AsyncLocalStorage.snapshot()]);
        await until;
      },
      { concurrency: 2, signal: stop.signal, onError: () => undefined },
    );
    return async (tenant: string) => {
      const { id } = await client.runs(tenant).send('s', null);
      if (!until) await client.runs(tenant).wait(id);
      await expect.poll(() => started.has(id), { timeout: 60_000 }).toBe(true);
      return started.get(id)!;
    };
  }

  it.each(['', '/other'])(
    'follows the run that has named it, in the task of an earlier one%s',
    async (ending) => {
      const send = namedSessions();
      const [, inTask] = await send(namespace + ending);
      const mark = await client.put(namespace + ending, { id: 'mark', body: 1 });
      await client.rewind(namespace + ending, { atSeq: mark.commit_seq });
      const [session] = await send(namespace);
      await inTask(() => session.addItems(items));
      await client.removeNamespace(namespace, { wait: true });
      await expect(inTask(() => session.addItems(items))).rejects.toMatchObject({ code: 'fence_stale' });
    },
  );

  it('needs the lease of the run that has named it, in the async context of another tenant', async () => {
    const send = namedSessions(new Promise(() => undefined));
    const [, inQueue] = await send(`${namespace}/other`);
    const [session] = await send(namespace);
    await inQueue(() => session.addItems(items));
    await client.runs(namespace).terminate('s');
    await expect(inQueue(() => session.addItems(items))).rejects.toBeInstanceOf(ConflictError);
  });

  it('stops no run that is later than the removal of its tenant', async () => {
    const [session, id] = await boundSession();
    await client.runs(namespace).wait(id);
    await client.removeNamespace(namespace, { wait: true });
    const later = await client.runs(namespace).send('s', null, { agent: 'unserved' });
    await expect(session.clearSession()).rejects.toMatchObject({ code: 'fence_stale' });
    expect(await client.runs(namespace).get(later.id)).toMatchObject({ status: 'queued' });
  });

  it('is not restored by the handler of a terminated run', async () => {
    const [session] = await boundSession(new Promise(() => undefined));
    await open().clearSession();
    await expect(session.addItems(items)).rejects.toMatchObject({ code: 'fence_stale' });
  });
});
