import { Inject, Injectable } from '@nestjs/common';
import { decodeUtf8 } from '#codec';
import { type CommitSeq, LIMITS, RUN_IDS, StateError, type StreamPage } from '#contracts';
import type { Caller, Engine, ReadOptions } from '#replication';
import { fieldsOf, missingRun, NO_OBJECT, resultsOf, StoredRun } from '#state-machine';
import { ENGINE } from '../../replication';
import { readOptions } from '../requests/parameters';
import { rejection } from '../responses/responses';
import { EventPosition, eventsAreGone } from './event-position';

/** The cursors of a journal: a position in the events, or a cursor of the results. */
export const JOURNAL_START = 'e0';
const RESULTS_START = 'r';

export interface RunAt {
  readonly run: StoredRun;
  /** The position of the replica that was read. */
  readonly seq: CommitSeq;
}

/** Reads runs, their events and their results. A read with `minSeq` needs no quorum, and any other is linearizable. */
@Injectable()
export class RunReads {
  constructor(@Inject(ENGINE) private readonly engine: Engine) {}

  async run(caller: Caller, id: string, minSeq?: CommitSeq): Promise<RunAt> {
    const request = { kind: 'get', ns: caller.ns, id: RUN_IDS.run + id } as const;
    const { outcome, commitSeq: seq } = await this.engine.read(request, optionsOf(caller, minSeq));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    const run = outcome.kind === 'object' ? StoredRun.parse(outcome.json) : undefined;
    if (!run) throw new StateError('not_found', missingRun(id));
    return { run, seq };
  }

  /** Returns `undefined` if the run has no stream. */
  async events(
    caller: Caller,
    { run, seq }: RunAt,
    { from }: EventPosition,
  ): Promise<StreamPage | undefined> {
    const request = {
      kind: 'stream',
      ns: caller.ns,
      id: run.events,
      from,
      maxBytes: LIMITS.streamPageBytes,
      withEpochs: true,
    } as const;
    const { outcome } = await this.engine.read(request, optionsOf(caller, seq));
    if (outcome.kind === 'stream') return outcome;
    if (outcome.kind === 'rejected' && outcome.code !== 'gone') throw eventsAreGone();
    return undefined;
  }

  /** Returns a page of the events and results of a run, as the JSON members `events`, `results` and `next`. */
  async journal(caller: Caller, at: RunAt, mayPack: boolean, cursor = JOURNAL_START): Promise<string> {
    let events: readonly string[] = [];
    if (!cursor.startsWith(RESULTS_START)) {
      const position = new EventPosition(cursor.slice(1));
      const page = await this.events(caller, at, position);
      events = page ? position.ofPage(page, at.run, mayPack).map(({ json }) => json) : [];
      if (page?.isAtEnd === false && !position.isBehind(at.run))
        return journalJson({ events, next: `e${position.id}` });
    }
    const after = cursor.startsWith(RESULTS_START) ? cursor.slice(1) : undefined;
    const { objects, nextCursor } = await this.results(caller, at, after);
    return journalJson({
      events,
      results: objects.map(bodyOf),
      next: nextCursor && RESULTS_START + nextCursor,
    });
  }

  /** Returns a page of the objects with the results of a run. */
  async results(
    caller: Caller,
    { run, seq }: RunAt,
    cursor: string | undefined,
  ): Promise<{ readonly objects: readonly Uint8Array[]; readonly nextCursor?: string | undefined }> {
    const request = {
      kind: 'list',
      ns: caller.ns,
      prefix: resultsOf(run.key),
      limit: LIMITS.pageRows,
      cursor,
    } as const;
    const { outcome } = await this.engine.read(request, optionsOf(caller, seq));
    if (outcome.kind === 'rejected') throw rejection(outcome);
    if (outcome.kind !== 'page') throw new Error(`expected a page from the engine, got ${outcome.kind}`);
    return outcome;
  }
}

export function journalJson(page: {
  readonly events?: readonly string[];
  readonly results?: readonly string[];
  readonly next?: string | undefined;
}): string {
  const { events = [], results = [], next = null } = page;
  return `"events":[${events.join(',')}],"results":[${results.join(',')}],"next":${JSON.stringify(next)}`;
}

function bodyOf(json: Uint8Array): string {
  return decodeUtf8(fieldsOf(json).get('body') ?? NO_OBJECT);
}

function optionsOf(caller: Caller, minSeq: CommitSeq | undefined): ReadOptions {
  return readOptions(caller, minSeq === undefined ? {} : { consistency: 'stale', min_seq: minSeq });
}
