import { type ChangeEvent, Client, type Namespace } from '../../sdks/typescript/client/src';
import { Channel } from '../../sdks/typescript/client/src/transport/carriers/channel';
import {
  exposeNodeDispatcher,
  observeSharedRequests,
} from '../../sdks/typescript/client/testing/node-dispatcher';
import { Cluster } from '../launcher/cluster';

const NS = 'agent://sdk';
const WRITERS = 8;
const WRITES = 40;
const LOST_EVERY = 8;
const KILLED_AT = Math.floor((WRITERS * WRITES) / 3);

/**
 * Goal: a program that uses the SDK is not affected when a node is killed. Method: three nodes; several writers and a
 * watch all use one node, which is killed. If it is the leader, interrupted writes may or may not have happened. If it
 * is not, other writes happen while the watch is disconnected. The writers share requests, over HTTP or on
 * channels, and some responses to those are lost.
 */
test.each([
  ['HTTP', 'leader', loseOverHttp],
  ['HTTP', 'follower', loseOverHttp],
  ['channels', 'leader', loseOnChannels],
])(
  'writes and appends over %s, and a watch, continue when the %s that they use is killed',
  async (_, role, loseResponses) => {
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      await cluster.ready();
      const leader = await cluster.leader();
      const killed = role === 'leader' ? leader : (cluster.others(leader)[0] ?? leader);
      const endpoints = [killed, ...cluster.others(killed)].map(({ url }) => url);
      const expectLosses = loseResponses();
      const tasks = new Client({ endpoints, token: null, timeoutMs: 5_000 }).namespace<number>(NS);
      const stop = new AbortController();
      cluster.atEnd(() => stop.abort());
      const begun = await tasks.put({ id: 'begin', body: -1 });
      const following = follow(tasks, begun.commit_seq, stop.signal);
      let written = 0;
      let killing: Promise<void> | undefined;
      const writer = async (name: number): Promise<void> => {
        const log = await tasks.stream<number>(`log-${name}`).create({ contentType: 'application/json' });
        for (let n = 0; n < WRITES; n++) {
          // If the SDK sent a write again although it had happened, this condition would fail.
          await tasks.put({ id: `${name}-${n}`, body: n }, { ifNoneMatch: '*' });
          await log.append(n);
          if (++written === KILLED_AT) killing = killed.kill();
        }
      };
      await Promise.all(Array.from({ length: WRITERS }, (_, name) => writer(name)));
      await killing;
      await tasks.put({ id: 'end', body: -1 });
      const events = await following;

      const stored = (await tasks.list().all()).filter(({ id }) => id !== 'begin');
      stored.sort((left, right) => left.commit_seq - right.commit_seq);
      expect(events.map(({ id, commit_seq }) => ({ id, commit_seq }))).toEqual(
        stored.map(({ id, commit_seq }) => ({ id, commit_seq })),
      );
      const ids = Array.from({ length: WRITERS * WRITES }, (_, at) => idOf(at));
      expect(events.map(({ id }) => id).sort()).toEqual([...ids, 'end'].sort());
      for (let name = 0; name < WRITERS; name++) {
        const own = events.filter(({ id }) => id.startsWith(`${name}-`));
        const numbers = Array.from({ length: WRITES }, (_, n) => n);
        expect(own.map(({ body }) => body)).toEqual(numbers);
        const appended: unknown[] = [];
        for await (const n of tasks.stream(`log-${name}`).read({ live: false })) appended.push(n);
        expect(appended).toEqual(numbers);
      }
      expectLosses();
    });
  },
  180_000,
);

afterEach(() => jest.restoreAllMocks());

/** Returns a check that the faults have happened. */
function loseOverHttp(): () => void {
  const shared = observeSharedRequests(LOST_EVERY);
  return () => {
    expect(shared.calls).toBeGreaterThan(WRITERS * WRITES);
    expect(shared.replays).toBeGreaterThan(0);
  };
}

/** Like `loseOverHttp`. That function observes the dispatcher, which makes the SDK avoid channels. */
function loseOnChannels(): () => void {
  exposeNodeDispatcher();
  const send = Reflect.get(Channel.prototype, 'send');
  let responses = 0;
  jest.spyOn(Channel.prototype, 'send').mockImplementation(function (this: Channel, request, isOfRuns) {
    const sent = send.call(this, request, isOfRuns);
    if (typeof sent === 'string') return sent;
    return sent.then((response) => {
      const isShared = response.status === 200 && request.path.endsWith('/calls');
      if (!isShared || responses++ % LOST_EVERY > 0) return response;
      (Reflect.get(this, 'socket') as { destroy(): void }).destroy();
      throw new Error('the response was lost');
    });
  });
  return () => expect(responses).toBeGreaterThan(0);
}

const idOf = (at: number): string => `${Math.floor(at / WRITES)}-${at % WRITES}`;

/** Returns the changes after a position, up to the one that ends the test. */
async function follow(
  tasks: Namespace<number>,
  after: number,
  signal: AbortSignal,
): Promise<ChangeEvent<number>[]> {
  const events: ChangeEvent<number>[] = [];
  for await (const event of tasks.watch({ after, signal })) {
    events.push(event);
    if (event.id === 'end') break;
  }
  return events;
}
