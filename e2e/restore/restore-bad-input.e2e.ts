import {
  copyFileSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { seededRandom } from '#testkit';
import { Scratch } from '../../tools/launcher/scratch';
import { agentstate, dumped, type CommandResult } from '../launcher/agentstate';
import { contents, files, flipBit } from '../launcher/data-folder';
import { SmallDisk, testWithMount } from '../launcher/disk-faults';
import { RestorableFolder, SMALL_SEGMENTS } from '../launcher/restores/restorable-folder';

const SEED = Number(process.env['BAD_INPUT_SEED'] ?? 20261127);
const FLIPS = 3;
const DISK_MIB = 40;
const WRITTEN_LOG_BYTES = 2_000;

interface BadCase {
  readonly name: string;
  /** Changes the folder before the command runs. */
  readonly prepare?: (dataDir: string, folder: RestorableFolder) => void;
  readonly args?: (folder: RestorableFolder) => readonly string[];
  /** Expected text in the error line; includes the path of the affected file if there is one. */
  readonly message: (dataDir: string, folder: RestorableFolder) => string;
}

const part = (dataDir: string, { snapshotId }: RestorableFolder, group: number): string =>
  path.join(dataDir, 'snapshots', `${snapshotId}.group-${group}`);

const CASES: readonly BadCase[] = [
  {
    name: 'a missing snapshot',
    args: () => ['--snapshot-id', 'snap-00000000000000000000000000'],
    message: (dataDir, { snapshotId }) =>
      `no snapshot snap-00000000000000000000000000 in ${dataDir}/snapshots; available: ${snapshotId}`,
  },
  {
    name: 'a folder without snapshots',
    prepare: (dataDir) => rmSync(path.join(dataDir, 'snapshots'), { recursive: true }),
    message: (dataDir) => `in ${dataDir}/snapshots; the folder contains none`,
  },
  ...[0, 1].flatMap((group): BadCase[] => [
    {
      name: `a snapshot without its part of group ${group}`,
      prepare: (dataDir, folder) => rmSync(part(dataDir, folder, group)),
      message: (dataDir, folder) => `is incomplete: ${part(dataDir, folder, group)} is missing`,
    },
    {
      name: `a part of group ${group} that is truncated`,
      prepare: (dataDir, folder) => truncateSync(part(dataDir, folder, group), 500),
      message: (dataDir, folder) => part(dataDir, folder, group),
    },
    {
      name: `a part of group ${group} with extra bytes`,
      prepare: (dataDir, folder) => {
        const file = part(dataDir, folder, group);
        writeFileSync(file, Buffer.concat([readFileSync(file), Buffer.of(0)]));
      },
      message: (dataDir, folder) => part(dataDir, folder, group),
    },
  ]),
  {
    name: 'a valid part of another group',
    prepare: (dataDir, folder) => copyFileSync(part(dataDir, folder, 0), part(dataDir, folder, 1)),
    message: (dataDir, folder) => `${part(dataDir, folder, 1)} does not match the snapshot manifest`,
  },
  {
    name: 'a manifest that is truncated',
    prepare: (dataDir) => truncateSync(path.join(dataDir, 'snapshots/MANIFEST'), 90),
    message: (dataDir) => `${dataDir}/snapshots/MANIFEST`,
  },
  {
    name: 'a time before the snapshot',
    args: () => ['--to-time', '2020-01-01T00:00:00Z'],
    message: () => '2020-01-01T00:00:00.000Z is before the snapshot (',
  },
  {
    name: "a time after the log's end",
    args: () => ['--to-time', '2090-01-01T00:00:00Z'],
    message: () => '2090-01-01T00:00:00.000Z is after the end of the log (',
  },
  {
    name: 'a position before the snapshot',
    args: ({ positions }) => ['--to-seq', String(positions.snapshot - 1)],
    message: (_, { positions }) =>
      `position ${positions.snapshot - 1} is before the snapshot (${positions.snapshot})`,
  },
  {
    name: "a position after the log's end, detected while applying it",
    args: ({ positions }) => ['--to-seq', String(positions.last + 1)],
    message: (_, { positions }) => `position ${positions.last + 1} is after the end of the log`,
  },
  {
    name: "a position far after the log's end",
    args: ({ positions }) => ['--to-seq', String(positions.last + 1_000)],
    message: (_, { positions }) => `position ${positions.last + 1_000} is after the end of the log`,
  },
  {
    name: 'a log that has lost a segment',
    prepare: (dataDir) => rmSync(path.join(dataDir, 'wal'), { recursive: true }),
    args: () => ['--to', 'latest'],
    message: (dataDir) => `${dataDir} has no log to roll the snapshot forward`,
  },
  {
    name: 'a missing folder',
    prepare: (dataDir) => renameSync(dataDir, `${dataDir}-moved`),
    message: (dataDir) => `the folder ${dataDir} does not exist`,
  },
];

/**
 * Goal: invalid input to a restore does no harm: it gives one line with the problem and its location, exit code 1, and
 * a folder that is unchanged byte by byte. Method: the real program, each case on a copy of one data folder.
 */
describe('restore', () => {
  const scratch = new Scratch();
  let folder: RestorableFolder;
  beforeAll(async () => {
    folder = await RestorableFolder.make(scratch);
  });
  afterAll(() => scratch.clear());

  const restore = (dataDir: string, args: readonly string[] = []): Promise<CommandResult> =>
    agentstate(['restore', '--data-dir', dataDir, '--snapshot-id', folder.snapshotId, '--yes', ...args]);

  function expectFailure(ran: CommandResult, message: string): void {
    expect({ code: ran.code, lines: ran.err.trimEnd().split('\n').length, err: ran.err }).toEqual({
      code: 1,
      lines: 1,
      err: expect.stringContaining(message) as string,
    });
    expect(ran.out).not.toContain('restored node');
  }

  test.each(CASES)('$name', async ({ prepare, args, message }) => {
    const dataDir = await folder.copy();
    prepare?.(dataDir, folder);
    const exists = !message(dataDir, folder).endsWith('does not exist');
    const before = exists ? contents(dataDir) : [];
    expectFailure(await restore(dataDir, args?.(folder)), message(dataDir, folder));
    if (exists) expect(contents(dataDir)).toEqual(before);
  });

  /** Runs `check` on a copy with one bit of a file flipped, for some bits of each of the files. */
  async function flipped(
    names: readonly string[],
    flips: number,
    check: (dataDir: string, name: string) => Promise<void>,
  ): Promise<void> {
    const random = seededRandom(SEED);
    for (const name of names) {
      const size = readFileSync(path.join(folder.dataDir, name)).length;
      for (let flip = 0; size > 0 && flip < flips; flip++) {
        // The log file is longer than its records.
        const at = random(name.endsWith('.wal') ? WRITTEN_LOG_BYTES : size);
        const bit = random(8);
        const dataDir = await folder.copy();
        flipBit(path.join(dataDir, name), at, bit);
        await check(dataDir, name).catch((cause: unknown) => {
          const context = `BAD_INPUT_SEED=${SEED}, bit ${bit} of byte ${at} of ${name}`;
          throw new Error(`${context}: ${String(cause)}`, { cause });
        });
        rmSync(dataDir, { recursive: true });
      }
    }
  }

  const filesWhere = (isWanted: (name: string) => boolean): readonly string[] =>
    files(folder.dataDir).filter(isWanted);
  const isState = (name: string): boolean => name.startsWith('groups/');
  const isNotNeeded = (name: string): boolean => /^wal\/(next\.prepared|owner|end-[ab])$/.test(name);

  test('a flipped bit in a snapshot, the log or the identity is reported with the file', async () => {
    const names = filesWhere((name) => !isState(name) && !isNotNeeded(name));
    expect(names).toHaveLength(5);
    await flipped(names, FLIPS, async (dataDir, name) => {
      const before = contents(dataDir);
      expectFailure(await restore(dataDir), path.basename(name));
      expect(contents(dataDir)).toEqual(before);
    });
  });

  test('flipped bits in the old state and in files that are not needed do not prevent a restore', async () => {
    const dataDir = await folder.copy();
    for (const name of filesWhere((one) => isState(one) || isNotNeeded(one))) {
      const file = path.join(dataDir, name);
      const { length } = readFileSync(file);
      if (length > 0) flipBit(file, Math.floor(length / 2), 4);
    }
    expect(await restore(dataDir)).toMatchObject({ code: 0, err: '' });
    expect(await dumped(dataDir)).toEqual(RestorableFolder.IN_SNAPSHOT);
  });

  test('a dump reports a flipped bit in the state with the folder of the group, or is not affected', async () => {
    await flipped(filesWhere(isState), 1, async (dataDir) => {
      const ran = await agentstate(['admin', 'dump', '--data-dir', dataDir]);
      if (ran.code !== 0) expectFailure(ran, path.join(dataDir, 'groups'));
      else expect(await dumped(dataDir)).toEqual(RestorableFolder.AT_LAST);
    });
  });

  test('a folder that a running node uses', async () => {
    const dataDir = await folder.copy();
    const server = await scratch.start({ dataDir, environment: SMALL_SEGMENTS });
    // The node writes to the folder from time to time, so it is paused for the comparison.
    server.pause();
    const before = contents(dataDir);
    for (const args of [
      ['restore', '--data-dir', dataDir, '--snapshot-id', folder.snapshotId, '--yes'],
      ['admin', 'dump', '--data-dir', dataDir],
      ['snapshot', 'import', '--data-dir', dataDir, '--from', path.join(dataDir, 'node.json')],
    ]) {
      expectFailure(await agentstate(args), `${dataDir} is in use by a running node. Stop the node first`);
    }
    expect(contents(dataDir)).toEqual(before);
    server.resume();
    expect(await server.stop()).toEqual({ code: 0, signal: null });
  });

  testWithMount('no space for the copy', async () => {
    const mountPoint = path.join(await scratch.folder(), 'small');
    mkdirSync(mountPoint);
    const disk = await SmallDisk.mount(mountPoint, DISK_MIB);
    try {
      const dataDir = path.join(mountPoint, 'data');
      await cp(folder.dataDir, dataDir, { recursive: true });
      const before = contents(dataDir);
      expectFailure(await restore(dataDir), `not enough space in ${dataDir}: the restore needs about `);
      expect(contents(dataDir)).toEqual(before);
    } finally {
      await disk.unmount();
    }
  });
});
