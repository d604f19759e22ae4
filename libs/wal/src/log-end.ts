import type { GroupId, LogIndex, Term } from '#contracts';
import { completed, type Disk } from './disk';
import { checksum } from './record';

/** The last entry of a group; its floor if it has no entries. */
export interface GroupEnd {
  readonly group: GroupId;
  readonly index: LogIndex;
  readonly term: Term;
}

/** A position up to which the log was synced. A log that ends before it is corrupt. */
export interface LogEnd {
  readonly nextSequence: number;
  readonly groups: readonly GroupEnd[];
}

/** The files are overwritten in place, one after the other. So a crash or corruption leaves one of them valid. */
export const END_NAMES = ['end-a', 'end-b'] as const;
const END_LINE = /^([0-9a-f]{8}) (.*)\n/;

const checksumOf = (json: string): string => checksum(Buffer.from(json)).toString(16).padStart(8, '0');

/** Returns the newest recorded end of the log in a folder, if there is one. */
export function readLogEnd(disk: Disk, dir: string): LogEnd | undefined {
  const ends = END_NAMES.filter((name) => disk.list(dir).includes(name)).flatMap((name) => {
    const file = disk.open(`${dir}/${name}`, 'read');
    const bytes = Buffer.alloc(file.sizeBytes());
    file.read(bytes, 0);
    file.close();
    const [, sum, json = ''] = END_LINE.exec(bytes.toString('latin1')) ?? [];
    return sum === checksumOf(json) ? [JSON.parse(json) as LogEnd] : [];
  });
  return ends.sort((left, right) => right.nextSequence - left.nextSequence)[0];
}

/** Resolves once both files are synced. */
export async function writeLogEnd(disk: Disk, dir: string, end: LogEnd): Promise<void> {
  const json = JSON.stringify(end);
  const bytes = Buffer.from(`${checksumOf(json)} ${json}\n`);
  const names = disk.list(dir);
  for (const name of END_NAMES) {
    const isNew = !names.includes(name);
    const file = isNew ? disk.create(`${dir}/${name}`) : disk.open(`${dir}/${name}`, 'write');
    try {
      await completed((done) => file.write([bytes], 0, done));
      await completed((done) => file.sync(done));
    } finally {
      file.close();
    }
    if (isNew) await completed((done) => disk.syncFolder(dir, done));
  }
}
