import { seededRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { until } from '../../tools/launcher/until';
import { agentstate, dumped } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Connections } from '../launcher/connections';
import { CountingWriters } from '../launcher/counting-writers';
import { SMALL_SEGMENTS } from '../launcher/restores/restorable-folder';
import { admin, listSnapshots, takeSnapshot } from '../launcher/restores/snapshots';
import { Watcher } from '../launcher/watcher';

const SEED = Number(process.env['CRASH_SEED'] ?? 20261127);
const ROUNDS = 8;
const CONNECTIONS = 64;
const NS = 'agent://crash';
const DEADLINE_MS = 240_000;
const KEEP_ALL = { ...SMALL_SEGMENTS, SNAPSHOT_KEEP: '0' } as const;

/** Takes snapshots and trims the log to them repeatedly until the server is gone. */
async function operate(
  server: ServerProcess,
  acknowledged: string[],
  onTrimmed: (segments: number) => void,
): Promise<void> {
  try {
    for (;;) {
      const { snapshot_id: id } = await takeSnapshot(server.url);
      acknowledged.push(id);
      const { trimmed_segments: segments } = await admin<{ trimmed_segments: readonly string[] }>(
        server.url,
        'POST',
        `trim-wal?snapshot_id=${id}`,
      );
      onTrimmed(segments.length);
    }
  } catch (error) {
    // fetch throws a TypeError for a broken connection. Other errors come from unexpected responses of the server.
    if ((error as Error).name !== 'TypeError') throw error;
  }
}

/**
 * Goal: a power cut of the process loses no acknowledged write and no snapshot, and a resuming watcher misses nothing.
 * Method: a real server under load, killed at random times while it takes snapshots and trims the log to them.
 */
describe('SIGKILL under load, snapshots and trims', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test(
    `${ROUNDS} rounds lose no write, no change and no snapshot`,
    async () => {
      const random = seededRandom(SEED);
      const dataDir = await scratch.folder();
      const snapshots: string[] = [];
      let trimmed = 0;
      let counts: Record<string, unknown> = {};
      let server = await scratch.start({ dataDir, environment: KEEP_ALL });
      // The port stays the same, so that the watcher can reconnect.
      const environment = { ...KEEP_ALL, HTTP_PORT: `${server.port}` };
      const client = new Client(server.url, NS);
      const watcher = scratch.keep(new Watcher(client, '?from_commit=1'));
      const connections = new Connections(server.port, CONNECTIONS);
      const put = async (id: string, count: number): Promise<number> => {
        const path = `/v1/${encodeURIComponent(NS)}/objects/${id}`;
        const { status, json } = await connections.send('PUT', path, { body: count });
        if (status !== 200) throw new Error(`PUT returned ${status}`);
        return (json as { commit_seq: number }).commit_seq;
      };
      const writers = scratch.keep(new CountingWriters({ writers: CONNECTIONS, put }));
      for (let round = 0; round < ROUNDS; round++) {
        const context = `CRASH_SEED=${SEED}, round ${round}`;
        await watcher.until(`connection ${round + 1}`, () => watcher.connections.length > round);
        const operated = operate(server, snapshots, (segments) => (trimmed += segments));
        await writers.start().furtherWrites(100 + random(900));
        // However slow the machine is, the last kill comes after a trim that removed log.
        if (round === ROUNDS - 1) await until('a trim', () => trimmed > 0);
        if (writers.failures.length > 0)
          throw new Error(`${context}: ${writers.failures[0]}\n${server.output}`);
        await Promise.all([server.kill(), writers.stop()]);
        writers.failures.length = 0;
        connections.close();
        await operated;

        const before = await agentstate(['snapshot', 'verify', '--data-dir', dataDir]);
        expect({ context, code: before.code, out: before.out }).toMatchObject({ code: 0 });
        server = await scratch.start({ dataDir, environment });
        const earlier = counts;
        counts = await client.bodies();
        // A write without a response must also last once it has been read.
        const lost = Object.keys(earlier).filter((id) => !(Number(counts[id]) >= Number(earlier[id])));
        expect({ context, wrong: [...writers.wrongIn(counts), ...lost] }).toEqual({ context, wrong: [] });
        const listed = (await listSnapshots(server.url)).map((snapshot) => snapshot.snapshot_id);
        expect({ context, listed }).toEqual({
          context,
          listed: expect.arrayContaining(snapshots) as string[],
        });
      }
      const last = await client.put('end', {});
      const isLast = (): boolean => watcher.changes.at(-1)?.commit_seq === last.body.commit_seq;
      await watcher.until('the last write', isLast);
      compare(watcher, writers);

      // Only the newest snapshot and the log after it remain.
      const bodies = await client.bodies();
      await server.stop();
      const newest = (await agentstate(['snapshot', 'list', '--data-dir', dataDir])).out
        .trim()
        .split('\n')
        .at(-1)
        ?.split(' ')[0] as string;
      const restored = await agentstate([
        ...['restore', '--data-dir', dataDir, '--snapshot-id', newest, '--to', 'latest', '--yes'],
      ]);
      expect(restored).toMatchObject({ code: 0, err: '' });
      expect(await dumped(dataDir)).toEqual(bodies);
    },
    DEADLINE_MS,
  );
});

function compare(watcher: Watcher, writers: CountingWriters): void {
  const seen = watcher.changes.slice(0, -1).map(({ id, commit_seq: commitSeq, object }) => ({
    id: id ?? '',
    count: object?.body as number,
    commitSeq: commitSeq ?? 0,
  }));
  const outOfOrder = seen.filter(({ commitSeq }, index) => commitSeq <= (seen[index - 1]?.commitSeq ?? 0));
  expect(outOfOrder).toEqual([]);

  const atPosition = new Map(seen.map((change) => [change.commitSeq, change]));
  const missed = writers.acknowledged.filter(({ id, count, commitSeq = 0 }) => {
    const change = atPosition.get(commitSeq);
    return change?.id !== id || change.count !== count;
  });
  expect(missed).toEqual([]);
  // All other changes come from requests that were in flight when the server was killed.
  expect(seen.filter(({ id, count }) => !writers.wasSent(id, count))).toEqual([]);
}
