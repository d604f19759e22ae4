import type { ChangeBatch, MergeCounts, NamespaceOrigin } from '#contracts';
import type { ConflictResolution } from '#replication';
import type { DecidedHistory } from './decided-history';
import { SimulationFailure } from './failure';

/** The namespace that is forked. */
export const TRUNK = 'agent://trunk';

/** The body of each object as JSON, by id. Clients never put the same body twice. */
export type Bodies = ReadonlyMap<string, string>;

export interface AskedFork {
  readonly to: string;
  readonly atSeq: number | undefined;
  /** The trunk's last change when the request was first sent. */
  readonly knownBefore: number;
}

export interface AskedMerge {
  /** The idempotency key. It is also the author of the write, by which the rules find it in the history. */
  readonly key: string;
  readonly onConflict: ConflictResolution;
  /** The fork at its creation or last merge, and now. */
  readonly base: Bodies;
  readonly theirs: Bodies;
  readonly knownBefore: number;
}

/** An object that differs between the base and the fork; `undefined` where it doesn't exist. */
interface Change {
  readonly id: string;
  readonly base: string | undefined;
  readonly theirs: string | undefined;
}

const decoder = new TextDecoder();

/** Compares forks and merges with the decided history of the trunk. It shares no code with the engine's planning. */
export class ForkRules {
  private readonly merges: AskedMerge[] = [];
  private readonly refused = new Set<AskedMerge>();

  /** `ids` are all ids that the trunk and its forks use. */
  constructor(
    private readonly decided: DecidedHistory,
    private readonly ids: readonly string[],
  ) {}

  get lastChange(): number {
    return this.decided.batches(TRUNK).at(-1)?.commitSeq ?? 0;
  }

  /** Checks that a fork has exactly the objects of the trunk at its position, with their versions. Returns its bodies. */
  checkFork(asked: AskedFork, { source, copied }: NamespaceOrigin, objects: readonly Uint8Array[]): Bodies {
    const { to, atSeq, knownBefore } = asked;
    if (atSeq === undefined ? source.seq < knownBefore : source.seq !== atSeq)
      fail(`${to} copied position ${source.seq}, but ${atSeq ?? `at least ${knownBefore}`} was requested`);
    const expected = this.ids
      .toSorted()
      .flatMap((id) => this.decided.objectAt(TRUNK, id, source.seq, 0)?.replace(TRUNK, to) ?? []);
    const found = objects.map((json) => decoder.decode(json));
    const wrong = found.find((json, at) => json !== expected[at]);
    if (wrong !== undefined || found.length !== expected.length || copied.objects !== expected.length)
      fail(
        `${to} differs from its origin at ${source.seq}: it has ${found.length} and reports ${copied.objects} of ${expected.length} objects; first difference: ${wrong}`,
      );
    return new Map(found.map((json) => [(JSON.parse(json) as { id: string }).id, bodyOf(json)]));
  }

  /** Called before a merge is first sent. */
  sending(merge: AskedMerge): void {
    this.merges.push(merge);
  }

  checkMerged(merge: AskedMerge, commitSeq: number, { added, changed, removed }: MergeCounts): void {
    const batch = this.writeOf(merge);
    const { commitSeq: writtenAt = commitSeq, events = [] } = batch ?? {};
    if (writtenAt !== commitSeq || events.length !== added + changed + removed)
      fail(
        `${merge.key} reports ${added + changed + removed} changes at ${commitSeq}, but made ${events.length} at ${writtenAt}`,
      );
    this.checkChanges(merge, batch, commitSeq);
  }

  /** Checks that both namespaces had changed an object differently at some position during the request. */
  checkConflict(merge: AskedMerge): void {
    const conflicts = changesOf(merge).some(({ id, base, theirs }) =>
      this.bodiesDuring(merge, id, Infinity).some((ours) => ours !== base && ours !== theirs),
    );
    if (!conflicts || merge.onConflict !== 'fail') fail(`${merge.key} was rejected without a conflict`);
  }

  /** Called if all tries of a merge were rejected. */
  wasRefused(merge: AskedMerge): void {
    this.refused.add(merge);
  }

  /** Checks all merges again, since a delayed try can take effect after the response to another. */
  judge(): void {
    for (const merge of this.merges) {
      const batch = this.writeOf(merge);
      if (batch === undefined) continue;
      if (this.refused.has(merge)) fail(`${merge.key} was rejected, but took effect at ${batch.commitSeq}`);
      this.checkChanges(merge, batch, batch.commitSeq);
    }
  }

  private writeOf({ key }: AskedMerge): ChangeBatch | undefined {
    const [first, second] = this.decided.batches(TRUNK).filter(({ provenance }) => provenance?.by === key);
    if (first && second) fail(`${key} took effect twice, at ${first.commitSeq} and ${second.commitSeq}`);
    return first;
  }

  /** A merge writes every change of the fork, except those that the trunk has already or that `ours` discards. */
  private checkChanges(merge: AskedMerge, batch: ChangeBatch | undefined, commitSeq: number): void {
    const { key, onConflict } = merge;
    const written = new Map(
      batch?.events.map(({ id, object }) => [id, object && bodyOf(decoder.decode(object))]),
    );
    for (const { id, base, theirs } of changesOf(merge)) {
      if (written.has(id)) {
        if (written.get(id) !== theirs) fail(`${key} set ${id} to ${written.get(id)} instead of ${theirs}`);
        const replaced = this.bodyAt(id, commitSeq - 1);
        if (replaced !== base && onConflict !== 'theirs')
          fail(`${key} overwrote a change of the trunk: ${id} was ${replaced}, the base is ${base}`);
        written.delete(id);
        continue;
      }
      const maySkip = (ours: string | undefined): boolean =>
        ours === theirs || (onConflict === 'ours' && ours !== base);
      if (!this.bodiesDuring(merge, id, commitSeq).some(maySkip))
        fail(`${key} lost the fork's change of ${id} from ${base} to ${theirs}`);
    }
    if (written.size > 0) fail(`${key} wrote ${[...written.keys()].join()}, which the fork has not changed`);
  }

  private bodiesDuring({ knownBefore }: AskedMerge, id: string, lastSeq: number): (string | undefined)[] {
    const later = Array.from(this.decided.batchesAfter(TRUNK, knownBefore), ({ commitSeq }) => commitSeq);
    return [knownBefore, ...later.filter((seq) => seq <= lastSeq)].map((seq) => this.bodyAt(id, seq));
  }

  private bodyAt(id: string, seq: number): string | undefined {
    const json = this.decided.objectAt(TRUNK, id, seq, 0);
    return json && bodyOf(json);
  }
}

function changesOf({ base, theirs }: AskedMerge): readonly Change[] {
  return [...new Set([...base.keys(), ...theirs.keys()])]
    .map((id) => ({ id, base: base.get(id), theirs: theirs.get(id) }))
    .filter((change) => change.base !== change.theirs);
}

function bodyOf(json: string): string {
  return JSON.stringify((JSON.parse(json) as { body: unknown }).body);
}

function fail(what: string): never {
  throw new SimulationFailure(what);
}
