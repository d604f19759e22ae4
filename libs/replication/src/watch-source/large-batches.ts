import type { ChangeBatch, ReplacedDetail } from '#contracts';
import { limitedDetail, readChangeParts, type StateReader } from '#state-machine';
import type { PageTurns } from '../replica/page-turns';
import { HISTORY_LIMITS } from './history-limits';

/**
 * Reads the batches that are too large for one turn of the event loop, part by part. A batch can take 64 MiB with the
 * objects that it replaced, so they are read one at a time, and watchers that wait for the same one share it.
 */
export class LargeBatches {
  private readonly reading = new Map<string, Promise<ChangeBatch | undefined>>();
  private last: Promise<unknown> = Promise.resolve();

  /** `store` returns `undefined` once the replica is gone. */
  constructor(
    private readonly store: () => StateReader | undefined,
    private readonly turns: Pick<PageTurns, 'run'>,
  ) {}

  /** Resolves to the batch that begins with `first`; to `undefined` if it is no longer in the history. */
  complete(first: ChangeBatch, detail: ReplacedDetail): Promise<ChangeBatch | undefined> {
    const key = `${first.ns} ${first.commitSeq} ${detail}`;
    const known = this.reading.get(key);
    if (known) return known;
    const batch = this.last.then(() => this.readRest(first, detail)).finally(() => this.reading.delete(key));
    this.reading.set(key, batch);
    this.last = batch.then(ignore, ignore);
    return batch;
  }

  private async readRest(first: ChangeBatch, wanted: ReplacedDetail): Promise<ChangeBatch | undefined> {
    const { ns, commitSeq: from } = first;
    let { events } = first;
    for (;;) {
      const replacedBytes = events.reduce((sum, { replaced }) => sum + (replaced?.object?.length ?? 0), 0);
      const request = { ns, from, maxBytes: 0, detail: limitedDetail(wanted, replacedBytes) };
      const parts = { skip: events.length, bytes: HISTORY_LIMITS.partBytes };
      const page = await this.turns.run(ns, Infinity, () => {
        const store = this.store();
        return store && readChangeParts(store, request, parts);
      });
      const part = page?.batches[0];
      if (!page || part?.commitSeq !== from) return undefined;
      events = [...events, ...part.events];
      if (page.through >= from) return { ...first, events };
    }
  }
}

function ignore(): void {}
