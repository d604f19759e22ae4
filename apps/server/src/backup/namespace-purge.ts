import { createReadStream } from 'node:fs';
import { mkdir, rm } from 'node:fs/promises';
import {
  BackupCorruption,
  basesOf,
  decodeSegment,
  encodeSegment,
  listGroup,
  nameDigest,
  putVerified,
  purgeKeys,
  revisionAfter,
  segmentKey,
  uploadPart,
  type Base,
  type Revision,
  type StoredGroup,
  type StoredSegment,
} from '#backup';
import type { LogEntry, LogIndex } from '#contracts';
import { SnapshotCorruption } from '#snapshots';
import { Replay, isCommandOf, type ReplayOptions } from './replay';

export interface NamespacePurgeOptions extends ReplayOptions {
  readonly root: string;
  /** The entry that removed the last row of the namespace from the group, or a later one. */
  readonly before: LogIndex;
  /** Receives the keys of a corrupt object. It can't be rewritten, so it was deleted. */
  readonly onCorrupt: (keys: readonly string[]) => void;
}

const NO_DATA = new Uint8Array(0);
/** Older releases can't read a backup with revisions. They reject this content as a checkpoint. */
const MARKER = Buffer.from('{"format":2}\n');

/** Whether a purge has taken effect, or has no object to rewrite. Leftovers may still have to be deleted. */
export const isRemoved = (stored: StoredGroup, ns: string, before: LogIndex): boolean =>
  keysUpTo(stored, before).length === 0 ||
  stored.purges.some((one) => one.nsDigest === nameDigest(ns) && one.before >= before);

/**
 * Replaces the objects of a group's backup that contain a namespace, and keeps every moment of the others. The new
 * objects get a new revision, which one last object puts into effect; a restore never sees a mixture of both.
 */
export class NamespacePurge {
  private readonly revision: Revision;
  private readonly bases: Base[];
  private readonly written: string[] = [];
  private replay: Replay | undefined;
  /** Segments may overlap, so replacements are kept until no later segment can contain their entries. */
  private readonly replacements = new Map<LogIndex, Uint8Array>();
  private last = 0;

  constructor(private readonly options: NamespacePurgeOptions) {
    this.revision = revisionAfter(options.stored.purges);
    this.bases = basesOf(options.stored).filter(({ index }) => index < options.before);
  }

  /** Leaves the replaced objects in the target, as `leftovers`. May be repeated after a failure. */
  async run(): Promise<void> {
    const { target, stored, before, folder } = this.options;
    const unfinished = stored.snapshots.filter(({ isComplete, index }) => !isComplete && index < before);
    for (const key of [...stored.leftovers, ...unfinished.flatMap(({ pieces }) => pieces)])
      await target.remove(key);
    try {
      const segments = stored.segments.filter(({ first }) => first <= before);
      for (const segment of segments.sort((left, right) => left.first - right.first))
        await this.rewrite(segment);
      await this.enterBases(before);
    } finally {
      await this.replay?.close();
      await rm(folder, { recursive: true, force: true });
    }
    await this.complete();
  }

  private async rewrite({ key, first, last }: StoredSegment): Promise<void> {
    const { target, root, stored, before } = this.options;
    const entries = await decodeSegment(await target.get(key), key).catch((error: unknown) =>
      this.fail(error, [key]),
    );
    for (const index of this.replacements.keys()) if (index < first) this.replacements.delete(index);
    for (const entry of entries) if (entry.index > this.last && entry.index <= before) await this.take(entry);
    if (!entries.some(({ index }) => this.replacements.has(index))) return;
    const rewritten = entries.map((entry) => ({
      ...entry,
      data: this.replacements.get(entry.index) ?? entry.data,
    }));
    const newKey = segmentKey(root, stored.group, first, last, this.revision);
    await putVerified(target, newKey, await encodeSegment(rewritten));
    this.written.push(newKey);
  }

  private async take(entry: LogEntry): Promise<void> {
    await this.enterBases(entry.index);
    this.last = entry.index;
    if (this.replay?.reaches(entry) === true) {
      const data = await this.replay.next(entry);
      if (data !== undefined) this.replacements.set(entry.index, data);
    } else if (isCommandOf(entry, this.options.ns)) {
      // No restore applies an entry between a gap and the next base.
      this.replacements.set(entry.index, NO_DATA);
    }
  }

  /** Rewrites the bases before an entry, and continues from the last of them. */
  private async enterBases(before: LogIndex): Promise<void> {
    const { target, root, stored, folder } = this.options;
    for (let base = this.bases[0]; base !== undefined && base.index < before; base = this.bases[0]) {
      const { snapshot } = base;
      this.bases.shift();
      await this.replay?.close();
      this.replay = undefined;
      await rm(folder, { recursive: true, force: true });
      await mkdir(folder, { recursive: true });
      this.replay = await Replay.from(this.options, base).catch((error: unknown) =>
        this.fail(error, snapshot?.pieces ?? []),
      );
      const file = await this.replay.rewriteBase();
      if (snapshot === undefined || file === undefined) continue;
      const name = { ...snapshot, revision: this.revision };
      const place = { target, root, group: stored.group };
      this.written.push(...(await uploadPart(place, name, createReadStream(file))));
    }
  }

  private async complete(): Promise<void> {
    const { target, root, stored, ns, before } = this.options;
    const now = await listGroup(target, root, stored.group);
    const [known, present] = [new Set(keysUpTo(stored, before)), new Set(now.leftovers)];
    const isUndisturbed =
      now.purges.length === stored.purges.length &&
      this.written.every((key) => present.has(key)) &&
      keysUpTo(now, before).every((key) => known.has(key));
    if (!isUndisturbed) throw new Error(`another node changed the backup of group ${stored.group}`);
    const purge = { revision: this.revision, before, nsDigest: nameDigest(ns) };
    for (const key of purgeKeys(root, stored.group, purge)) await putVerified(target, key, MARKER);
  }

  /** The next attempt finds a gap in place of a corrupt object, as a restore would. */
  private async fail(error: unknown, keys: readonly string[]): Promise<never> {
    if (error instanceof BackupCorruption || error instanceof SnapshotCorruption) {
      for (const key of keys) await this.options.target.remove(key);
      this.options.onCorrupt(keys);
    }
    throw error;
  }
}

/** Returns the keys of the objects that may contain data from before an entry. */
const keysUpTo = ({ snapshots, segments }: StoredGroup, before: LogIndex): readonly string[] => [
  ...snapshots.filter(({ index }) => index < before).flatMap(({ pieces }) => pieces),
  ...segments.filter(({ first }) => first <= before).map(({ key }) => key),
];
