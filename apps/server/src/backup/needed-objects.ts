import { subtle } from 'node:crypto';
import {
  basesOf,
  keyAfterEntry,
  logPrefix,
  parseKey,
  readSegment,
  unlessCorrupt,
  withOperations,
  type BackupTarget,
  type Base,
  type ObjectInfo,
  type StoredGroup,
} from '#backup';
import { hasIntactBlocks } from '#snapshots';

export interface NeededObjectsOptions {
  readonly target: BackupTarget;
  readonly root: string;
  readonly signal: AbortSignal;
}

/** An object as it was last known to be intact. */
interface Intact extends ObjectInfo {
  readonly checksum: string;
}

/** Not CRC-32, which is the same for all data of one size that ends with its own CRC-32, as gzip's does. */
async function checksumOf(bytes: Uint8Array): Promise<string> {
  return Buffer.from(await subtle.digest('SHA-256', bytes)).toString('base64');
}

/**
 * Watches the objects that a restore of a group's newest moment reads: its newest base, and the log after it. Two listings
 * show whether they are still there and unchanged. An object is only downloaded if it has changed, or if this process has not
 * uploaded it.
 */
export class NeededObjects {
  /** `unread`: another process has uploaded an object. `altered`: one was written again. Both last until {@link verify}. */
  state: 'intact' | 'unread' | 'altered' = 'intact';
  /** The target, for uploads that are read back, and so need no second check. */
  readonly forUploads: BackupTarget;
  private listed: ReadonlyMap<string, ObjectInfo> = new Map();
  private readonly intact = new Map<string, Intact>();

  constructor(private readonly options: NeededObjectsOptions) {
    const { target } = options;
    this.forUploads = withOperations(target, {
      put: async (key, bytes) => {
        const checksum = await checksumOf(bytes);
        await target.put(key, bytes);
        // This precedes the read-back, so every later change gives the object another version.
        const object = (await target.describe(key)).find((listed) => listed.key === key);
        if (object !== undefined) this.intact.set(key, { ...object, checksum });
      },
    });
  }

  /** Lists the objects. Returns false if they are not those of `stored`: one is gone, or another node has added one. */
  async match(stored: StoredGroup): Promise<boolean> {
    const { target, root } = this.options;
    const base = basesOf(stored).at(-1);
    if (base === undefined) {
      this.observe([]);
      return false;
    }
    const { group } = stored;
    const [piece] = base.snapshot?.pieces ?? [];
    const pieces =
      piece === undefined ? [] : await target.describe(piece.slice(0, piece.lastIndexOf('/') + 1));
    const log = await target.describe(logPrefix(root, group), keyAfterEntry(root, group, base.index));
    const leftovers = new Set(stored.leftovers);
    this.observe([...pieces, ...log].filter(({ key }) => parseKey(key) !== undefined && !leftovers.has(key)));
    const expected = neededKeys(stored, base);
    return this.listed.size === expected.length && expected.every((key) => this.listed.has(key));
  }

  /** Downloads the listed objects that are not known to be intact. Resolves with the keys of the corrupt ones. */
  async verify({ segments, snapshots }: StoredGroup): Promise<readonly string[]> {
    const corrupt: string[] = [];
    for (const segment of segments) {
      const read = async (target: BackupTarget): Promise<boolean> =>
        (await readSegment(target, segment).catch(unlessCorrupt)) !== undefined;
      if (await this.isCorrupt([segment.key], read)) corrupt.push(segment.key);
    }
    for (const { pieces, isComplete } of snapshots) {
      const read = (target: BackupTarget): Promise<boolean> => hasIntactBlocks(download(target, pieces));
      if (isComplete && (await this.isCorrupt(pieces, read))) corrupt.push(...pieces);
    }
    this.updateState();
    return corrupt;
  }

  /** A valid object that has replaced a known one counts as corrupt, too: it can be from another history. */
  private async isCorrupt(
    keys: readonly string[],
    read: (target: BackupTarget) => Promise<boolean>,
  ): Promise<boolean> {
    const { target, signal } = this.options;
    const objects = keys.flatMap((key) => this.listed.get(key) ?? []);
    if (objects.length < keys.length || objects.every((object) => this.isIntact(object))) return false;
    const checksums = new Map<string, string>();
    const get = async (key: string): Promise<Uint8Array> => {
      signal.throwIfAborted();
      const bytes = await target.get(key);
      checksums.set(key, await checksumOf(bytes));
      return bytes;
    };
    if (!(await read(withOperations(target, { get })))) return true;
    if (keys.some((key) => this.intact.has(key) && this.intact.get(key)?.checksum !== checksums.get(key)))
      return true;
    for (const object of objects)
      this.intact.set(object.key, { ...object, checksum: checksums.get(object.key) ?? '' });
    return false;
  }

  private observe(objects: readonly ObjectInfo[]): void {
    const listed = new Map(objects.map((object) => [object.key, object]));
    // Until then, an upload that isn't listed may be a piece of the next base.
    const hasNewBase = [...this.listed.keys()].some((key) => !listed.has(key));
    this.listed = listed;
    if (hasNewBase) for (const key of this.intact.keys()) if (!listed.has(key)) this.intact.delete(key);
    this.updateState();
  }

  private updateState(): void {
    const doubtful = [...this.listed.values()].filter((object) => !this.isIntact(object));
    if (doubtful.some(({ key }) => this.intact.has(key))) this.state = 'altered';
    else this.state = doubtful.length > 0 ? 'unread' : 'intact';
  }

  private isIntact({ key, bytes, version }: ObjectInfo): boolean {
    const known = this.intact.get(key);
    return known?.bytes === bytes && known.version === version;
  }
}

async function* download(target: BackupTarget, keys: readonly string[]): AsyncGenerator<Uint8Array> {
  for (const key of keys) yield await target.get(key);
}

const neededKeys = ({ segments }: StoredGroup, { index, snapshot }: Base): readonly string[] => [
  ...(snapshot?.pieces ?? []),
  ...segments.filter(({ last }) => last > index).map(({ key }) => key),
];
