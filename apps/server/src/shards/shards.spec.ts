import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { commitSeq, groupId, logIndex, memberId, term, type NodeName } from '#contracts';
import { openArchive, partName } from '#snapshots';
import { nodeDisk } from '#wal';
import { readConfig } from '../config';
import { createLogger } from '../logging';
import { Shards } from './shards';

// Goal: a shard that is removed and started again keeps its parts of the node's snapshots.

/** Stands in for a shard: it reports its removal if it has an identity, and ends on request. */
const PROGRAM = `
const hasIdentity = require('node:fs').existsSync(__dirname + '/shards/1/node.json');
process.on('message', ({ name }) => name === 'stop' && process.exit(0));
if (hasIdentity) process.send({ kind: 'call', id: 1, name: 'report', args: [1, 'removed'] });
`;

let dataDir: string;
const { argv } = process;
beforeEach(() => (dataDir = mkdtempSync(join(tmpdir(), 'agentstate-shards-'))));
afterEach(() => {
  process.argv = argv;
  rmSync(dataDir, { recursive: true });
});

function write(name: string, content = ''): void {
  mkdirSync(dirname(join(dataDir, name)), { recursive: true });
  writeFileSync(join(dataDir, name), content);
}

const twoShards = (logger = createLogger('error')): Shards =>
  new Shards(readConfig({ DEV_MODE: 'true', DATA_DIR: dataDir, SHARDS: '2' }), {}, logger);

test('only the snapshots remain of a shard whose removal began before SHARDS was raised again', async () => {
  write('shard.cjs', PROGRAM);
  write('shards/1/node.json');
  write('shards/1/snapshots/part');
  process.argv = [process.execPath, join(dataDir, 'shard.cjs')];
  const logger = createLogger('error');
  const shards = twoShards(logger);
  const address = { host: '127.0.0.1', port: 0 };
  const peers = { address, local: address, ownSecret: undefined };

  await new Promise<void>((resolve, reject) => {
    logger.info = (_: unknown, message?: string) => (message === 'removed a shard' ? resolve() : undefined);
    shards.startOthers({ httpPort: 0, peers, isOnlyCopy: true }).catch(reject);
  });
  await shards.stop();

  expect(readdirSync(join(dataDir, 'shards/1'), { recursive: true })).toEqual([
    'snapshots',
    'snapshots/part',
  ]);
}, 60_000);

test('the next start returns the snapshots of a shard if a crash interrupted its removal', async () => {
  write('shards/removed/1/node.json');
  const archive = await openArchive({ dir: join(dataDir, 'shards/removed/1/snapshots'), disk: nodeDisk });
  const part = await archive.begin('snap-1', groupId(2)).finish({
    ...{ group: groupId(2), index: logIndex(1), term: term(1), commitSeq: commitSeq(0) },
    ...{ rows: 0, digest: '0'.repeat(64) },
  });
  const node = { member: memberId(2), name: 'node-1/1' as NodeName, region: 'local' };
  await archive.publish({ snapshotId: 'snap-1', createdMs: 0, clusterId: 'cluster', node, parts: [part] });
  // This shard doesn't start again, so the others already have its parts.
  write('shards/removed/2/snapshots/snap-1.group-2');

  await twoShards().prepareFolders();

  expect(readdirSync(join(dataDir, 'shards'))).toEqual(['1']);
  expect(readdirSync(join(dataDir, 'shards/1/snapshots'))).toContain(partName('snap-1', groupId(2)));
});

test('the files of others outlast the folder of a removed shard', async () => {
  const own = ['node.json', 'wal/owner', 'snapshots/MANIFEST', 'snapshots/snap-1.group-2'];
  for (const name of [...own, 'notes', 'snapshots/monday.snapshot']) write(`shards/removed/2/${name}`);

  await twoShards().prepareFolders();

  const kept = readdirSync(dataDir).filter((name) => name.startsWith('from-shard-2-'));
  const names = kept.flatMap((name) => readdirSync(join(dataDir, name), { recursive: true }));
  expect(names.sort()).toEqual(['notes', 'snapshots', 'snapshots/monday.snapshot']);
  expect(readdirSync(join(dataDir, 'shards'))).toEqual(['1']);
});
