// Goal: a log that has lost synced records is reported, and only entries that certainly continue a state are salvaged.
import type { GroupId, LogEntry, LogIndex, Term } from '#contracts';
import { SimDisk } from '#testkit';
import { type Log, LogCorruption } from './index';
import { salvageLog } from './salvage';
import { openOn } from '../testing/open-on';

const SEGMENT_BYTES = 1_024;
const GROUP = 1 as GroupId;
const id = (index: number, term: number) => ({ index: index as LogIndex, term: term as Term });
const textOf = (index: number, term: number): string => `entry ${index} of term ${term}.`;

async function append(log: Log, term: number, first: number, last: number): Promise<void> {
  for (let index = first; index <= last; index++) {
    const data = Buffer.from(textOf(index, term).padEnd(100));
    const entries: LogEntry[] = [{ ...id(index, term), kind: 0, data }];
    await new Promise<void>((resolve) => log.append([{ group: GROUP, entries }], resolve));
  }
}

/** Returns an open log with the entries 1 to 20 in several segments, whose end is recorded. */
async function written(): Promise<{ disk: SimDisk; log: Log }> {
  const disk = new SimDisk();
  const log = await openOn(disk, SEGMENT_BYTES);
  await append(log, 1, 1, 20);
  await log.recordEnd();
  return { disk, log };
}

/** Changes the segment with an entry, at the position of its text. */
function change(disk: SimDisk, text: string, how: (bytes: Buffer, at: number) => Buffer): void {
  const paths = disk.list('wal').map((name) => `wal/${name}`);
  const path = paths.find((one) => Buffer.from(disk.contents(one)).includes(text))!;
  const bytes = Buffer.from(disk.contents(path));
  disk.place(path, how(bytes, bytes.indexOf(text)));
}

const flip = (bytes: Buffer, at: number): Buffer => bytes.fill(bytes[at]! ^ 1, at, at + 1);
const truncate = (bytes: Buffer, at: number): Buffer => bytes.subarray(0, at);

function salvaged(disk: SimDisk, applied: ReturnType<typeof id>) {
  const log = salvageLog('wal', disk);
  const group = log.groups.get(GROUP)!;
  const texts = Array.from(group.entriesAfter(applied), ({ data }) => Buffer.from(data).toString().trim());
  log.close();
  return { last: group.last, texts };
}

it.each(['end-a', 'end-b'])('reports a truncated log, even if %s is corrupt', async (name) => {
  const disk = (await written()).disk.copy();
  change(disk, textOf(20, 1), truncate);
  disk.place(`wal/${name}`, flip(Buffer.from(disk.contents(`wal/${name}`)), 30));
  await expect(openOn(disk, SEGMENT_BYTES)).rejects.toThrow(LogCorruption);
  expect(salvaged(disk, id(18, 1))).toEqual({ last: id(20, 1), texts: [textOf(19, 1)] });
});

it('takes the loss of a record after the recorded end for a torn write', async () => {
  const { disk: open, log } = await written();
  await append(log, 1, 21, 21);
  const disk = open.copy();
  change(disk, textOf(21, 1), truncate);
  expect((await openOn(disk, SEGMENT_BYTES)).state(GROUP)?.lastIndex).toBe(20);
});

it('salvages the entries up to a corrupt one, or after it if the state has it', async () => {
  const disk = (await written()).disk.copy();
  change(disk, textOf(18, 1), flip);
  expect(salvaged(disk, id(16, 1))).toEqual({ last: id(20, 1), texts: [textOf(17, 1)] });
  expect(salvaged(disk, id(18, 1)).texts).toEqual([textOf(19, 1), textOf(20, 1)]);
});

it('does not join entries of two terms if the record that replaced the first one is corrupt', async () => {
  const { disk: open, log } = await written();
  await append(log, 2, 19, 20);
  const disk = open.copy();
  change(disk, textOf(19, 2), flip);
  expect(salvaged(disk, id(18, 1)).texts).not.toContain(textOf(20, 2));
});

it('verifies an open log in steps', async () => {
  const { disk, log } = await written();
  const verified = (): string | undefined => {
    for (const steps = log.verify(200); ;) {
      const { done, value } = steps.next();
      if (done) return value;
    }
  };
  expect(verified()).toBeUndefined();
  change(disk, textOf(3, 1), flip);
  expect(verified()).toContain('no record with a valid checksum');
});
