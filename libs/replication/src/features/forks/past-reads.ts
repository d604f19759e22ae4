import {
  type DifferencesRequest,
  LIMITS,
  type PastMoment,
  type ReadOutcome,
  type ReadRequest,
  type StreamPage,
  type Timeline,
} from '#contracts';
import { idOfObject, NO_OBJECT } from '#state-machine';
import type { Router } from '../../cluster/router';
import { unlessRejected } from '../../errors';

/** The JSON of an object on both sides of a comparison; empty where it doesn't exist. */
export interface Difference {
  readonly id: string;
  readonly before: Uint8Array;
  readonly after: Uint8Array;
}

/** Typed reads of the engine. They throw its rejections. */
export class PastReads {
  constructor(
    private readonly router: Pick<Router, 'read'>,
    private readonly options: Parameters<Router['read']>[1],
  ) {}

  timeline(ns: string, at?: PastMoment): Promise<Timeline> {
    return this.read({ kind: 'timeline', ns, at }, 'timeline');
  }

  /** `next` is set if more may follow: the `after` of the next page. */
  async differences(
    request: Omit<DifferencesRequest, 'kind'>,
  ): Promise<{ readonly found: Difference[]; readonly next?: string }> {
    const { objects, nextCursor } = await this.read({ kind: 'differences', ...request }, 'page');
    const found: Difference[] = [];
    for (let at = 0; at < objects.length; at += 2) {
      const [before = NO_OBJECT, after = NO_OBJECT] = objects.slice(at, at + 2);
      found.push({ id: idOfObject(after.length > 0 ? after : before), before, after });
    }
    return { found, next: nextCursor };
  }

  /** Returns a page of a stream; `undefined` if the stream doesn't exist. */
  async stream(ns: string, id: string, from: string): Promise<StreamPage | undefined> {
    const request = { kind: 'stream', ns, id, from, maxBytes: LIMITS.streamPageBytes } as const;
    const { outcome } = await this.router.read(request, this.options);
    return outcome.kind === 'stream' ? outcome : undefined;
  }

  async read<Kind extends ReadOutcome['kind']>(
    request: ReadRequest,
    kind: Kind,
  ): Promise<Extract<ReadOutcome, { kind: Kind }>> {
    const outcome = unlessRejected((await this.router.read(request, this.options)).outcome);
    if (outcome.kind !== kind) throw new Error(`expected ${kind} from the engine, got ${outcome.kind}`);
    return outcome as Extract<ReadOutcome, { kind: Kind }>;
  }
}
