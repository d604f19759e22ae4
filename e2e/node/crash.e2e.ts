import { seededRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import type { ServerProcess } from '../../tools/launcher/server-process';
import { agentstate, dumped } from '../launcher/agentstate';
import { Client } from '../launcher/client';
import { Connections } from '../launcher/connections';
import { CrashWriters } from '../launcher/crash-writers';
import { SMALL_SEGMENTS } from '../launcher/restorable-folder';
import { admin, listSnapshots, takeSnapshot } from '../launcher/snapshots';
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
      const writers = new CrashWriters(`/v1/${encodeURIComponent(NS)}/objects`, CONNECTIONS);
      const dataDir = await scratch.folder();
      const snapshots: string[] = [];
      let trimmed = 0;
      let server = await scratch.start({ dataDir, environment: KEEP_ALL });
      // The port stays the same, so that the watcher can reconnect.
      const environment = { ...KEEP_ALL, HTTP_PORT: `${server.port}` };
      const client = new Client(server.url, NS);
      const watcher = scratch.keep(new Watcher(client, '?from_commit=1'));
      for (let round = 0; round < ROUNDS; round++) {
        const context = `CRASH_SEED=${SEED}, round ${round}`;
        await watcher.until(`connection ${round + 1}`, () => watcher.connections > round);
        const connections = new Connections(server.port, CONNECTIONS);
        const target = writers.acknowledged.length + 100 + random(900);
        let killed: Promise<void> | undefined;
        const operated = operate(server, snapshots, (segments) => (trimmed += segments));
        // However slow the machine is, the last kill comes after a trim that removed log.
        const isLastRound = round === ROUNDS - 1;
        await writers.write(connections, () => {
          const isDue = writers.acknowledged.length >= target && (trimmed > 0 || !isLastRound);
          if (isDue) killed ??= server.kill();
        });
        connections.close();
        if (killed === undefined)
          throw new Error(`${context}: the server closed a connection:\n${server.output}`);
        await killed;
        await operated;

        const before = await agentstate(['snapshot', 'verify', '--data-dir', dataDir]);
        expect({ context, code: before.code, out: before.out }).toMatchObject({ code: 0 });
        server = await scratch.start({ dataDir, environment });
        const readers = new Connections(server.port, CONNECTIONS);
        expect({ context, wrong: await writers.check(readers) }).toEqual({ context, wrong: [] });
        readers.close();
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
      const { body } = await client.list('?limit=1000');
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
      expect(await dumped(dataDir)).toEqual(
        Object.fromEntries(body.map((object) => [object.id, object.body])),
      );
    },
    DEADLINE_MS,
  );
});

function compare(watcher: Watcher, writers: CrashWriters): void {
  const seen = watcher.changes.slice(0, -1).map(({ id, commit_seq: commitSeq, object }) => ({
    id: id ?? '',
    count: (object?.body as { count: number }).count,
    commitSeq: commitSeq ?? 0,
  }));
  const outOfOrder = seen.filter(({ commitSeq }, index) => commitSeq <= (seen[index - 1]?.commitSeq ?? 0));
  expect(outOfOrder).toEqual([]);

  const atPosition = new Map(seen.map((change) => [change.commitSeq, change]));
  const missed = writers.acknowledged.filter(({ id, count, commitSeq }) => {
    const change = atPosition.get(commitSeq);
    return change?.id !== id || change.count !== count;
  });
  expect(missed).toEqual([]);
  // All other changes come from requests that were in flight when the server was killed.
  expect(seen.filter(({ id, count }) => !writers.wasSent(id, count))).toEqual([]);
}
