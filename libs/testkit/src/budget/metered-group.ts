import { encodeCommand } from '#codec';
import type { Applied, Command, LogIndex, OperationResult, RunAction, Tags, Term } from '#contracts';
import { ApplyBatch, nextExpiryMs, openScan, readApplied, type StateReader } from '#state-machine';
import { MemoryStateStore } from '../memory-state-store';
import { sha256 } from '../state-replay';

/** The work of one entry, as its host sees it. */
export interface EntryCost {
  readonly command: Command;
  readonly commandBytes: number;
  readonly changes: number;
  readonly readBytes: number;
  readonly writtenBytes: number;
}

export interface StoredObject {
  readonly id: string;
  readonly type: string;
  readonly tags: Tags;
  readonly body: Readonly<Record<string, unknown>>;
  readonly commit_seq: number;
}

const START_MS = 1_700_000_000_000;
/** Work that needs more expire commands makes no progress. */
const MOST_EXPIRIES = 2_000;

/** A state with its log. It measures each entry from the outside, without the counters of the state machine. */
export class MeteredGroup {
  readonly log: Uint8Array[] = [];
  readonly costs: EntryCost[] = [];

  constructor(
    readonly store = new MemoryStateStore(),
    public nowMs = START_MS,
  ) {}

  /** Returns a group with the same rows and time, and an empty log. */
  copy(): MeteredGroup {
    return new MeteredGroup(this.store.copy(), this.nowMs);
  }

  get commitSeq(): number {
    return readApplied(this.store).commitSeq;
  }

  apply(command: Command): Applied {
    const bytes = encodeCommand(command, ++this.nowMs);
    const reader = new CountingReader(this.store);
    const batch = new ApplyBatch(reader, sha256);
    const applied = batch.apply((batch.appliedIndex + 1) as LogIndex, 1 as Term, bytes);
    const writes = batch.finish();
    this.store.write(writes);
    this.log.push(bytes);
    this.costs.push({
      command,
      commandBytes: bytes.length,
      changes: applied.changes.reduce((sum, { events }) => sum + events.length, 0),
      readBytes: reader.bytes,
      writtenBytes: writes.puts.reduce((sum, [key, value]) => sum + key.length + value.length, 0),
    });
    return applied;
  }

  /** Returns the results of a command that must succeed. */
  succeed(command: Command): readonly OperationResult[] {
    const { outcome } = this.apply(command);
    if (outcome.kind === 'rejected') throw new Error(`${command.kind} was rejected: ${outcome.detail}`);
    return outcome.results;
  }

  runs(ns: string, action: RunAction): readonly OperationResult[] {
    return this.succeed({ kind: 'runs', ns, action });
  }

  /** Proposes expire commands while a row is due, as a leader does. */
  expireDue(): void {
    for (let count = 0; (nextExpiryMs(this.store) ?? Infinity) <= this.nowMs + 1; count++) {
      if (count === MOST_EXPIRIES) throw new Error('rows stay due');
      this.succeed({ kind: 'expire', limit: 256 });
    }
  }

  objects(ns: string, prefix = ''): readonly StoredObject[] {
    const scan = openScan(this.store, ns, { prefix });
    const objects: StoredObject[] = [];
    while (!scan.exhausted)
      for (const { json } of scan.next(1_000))
        objects.push(JSON.parse(Buffer.from(json).toString()) as StoredObject);
    scan.close();
    return objects;
  }
}

class CountingReader implements StateReader {
  bytes = 0;

  constructor(private readonly base: StateReader) {}

  get(key: Uint8Array): Uint8Array | undefined {
    const value = this.base.get(key);
    this.bytes += key.length + (value?.length ?? 0);
    return value;
  }

  *scan(range: Parameters<StateReader['scan']>[0]): Iterable<readonly [Uint8Array, Uint8Array]> {
    for (const row of this.base.scan(range)) {
      this.bytes += row[0].length + row[1].length;
      yield row;
    }
  }

  pin(): never {
    throw new Error('no command pins rows');
  }
}
