import { Inject, Injectable } from '@nestjs/common';
import type { FastifyReply } from 'fastify';
import { type CommitSeq, STREAM_START, type StreamAppend } from '#contracts';
import type { Engine } from '#replication';
import { Authorizer } from '../../auth';
import type { ApiRequest } from '../../pipeline';
import { ENGINE } from '../../replication';
import { EventStream } from '../responses/event-stream';
import { followStream, StreamChanges } from '../streams/stream-changes';
import { denied } from '../writes/permissions';
import { EventPosition, eventsAreGone, type NumberedEvent } from './event-position';
import { withOutcomes } from './question-outcomes';
import { type RunAt, RunReads } from './run-reads';

/** A run is read again after this time, because an edit or an erasure doesn't change its stream. */
const CHECK_MS = 10_000;
/** The same for a run that an SDK of 0.2 has sent. It can be stopped before it has a stream. */
const CHECK_WITHOUT_STREAM_MS = 500;
/** An `EventSource` then reconnects, with a token that may have been renewed. */
const EVENTS_MS = 3_600_000;
const KEEP_ALIVE = ': keep-alive\n\n';
const QUESTION = Buffer.from('"waiting"');

interface Following {
  readonly changes: StreamChanges;
  /** The run, as of a moment from which on no change is missed. */
  readonly first: RunAt;
  /** Waits for a change that `onAppend` doesn't handle, and reads the run again. */
  readonly next: (last: RunAt, onAppend: (append: StreamAppend) => boolean) => Promise<RunAt>;
  readonly stop: () => void;
}

/** Serves the responses that wait for a run. They follow its stream, which every question and the end change. */
@Injectable()
export class LiveRuns {
  constructor(
    @Inject(ENGINE) private readonly engine: Engine,
    private readonly authorizer: Authorizer,
    private readonly reads: RunReads,
  ) {}

  /** Returns a run when it is waiting or finished, or when the time is over. */
  async paused(request: ApiRequest, id: string, waitMs: number): Promise<RunAt> {
    const isPaused = ({ run }: RunAt): boolean => run.isFinished || run.status === 'waiting';
    let at = await this.reads.run(request.access, id);
    if (waitMs === 0 || isPaused(at)) return at;
    const { changes, first, next, stop } = await this.follow(request, at, waitMs);
    try {
      for (at = first; !isPaused(at) && !changes.isOver;)
        at = await next(
          at,
          ({ data }) => !Buffer.from(data.buffer, data.byteOffset, data.length).includes(QUESTION),
        );
      return at;
    } finally {
      stop();
    }
  }

  /** Resolves once the response has begun. An error before that becomes the response. */
  async sendEvents(reply: FastifyReply, id: string, after: string | undefined): Promise<void> {
    const { access } = reply.request;
    const position = new EventPosition(after);
    const stream = new EventStream(reply);
    const at = await this.reads.run(access, id);
    // As for a stream, only waiting for events needs WATCH.
    if (access.operation !== 'WATCH' && !at.run.isFinished) throw denied('WATCH', access.ns);
    if (position.hasEnded && !at.run.isFinished) throw eventsAreGone();
    if (!position.hasEnded) await this.begin(reply, stream, at, position);
    // Only this status keeps an EventSource from reconnecting.
    if (!stream.isOpen) reply.code(204).send();
  }

  private async begin(
    reply: FastifyReply,
    stream: EventStream,
    at: RunAt,
    position: EventPosition,
  ): Promise<void> {
    const following = at.run.isFinished ? undefined : await this.follow(reply.request, at, EVENTS_MS);
    await new Promise<void>((resolve, reject) => {
      const write = (text: string): void => {
        if (text === '') stream.open();
        else stream.write(text);
        resolve();
      };
      void this.send(reply, { stream, write, position }, following?.first ?? at, following)
        // After the beginning, the client reconnects, and then gets the error as a response.
        .then(resolve, reject)
        .finally(() => {
          following?.stop();
          if (stream.isOpen) stream.end();
        });
    });
  }

  /** Holds at most one page for a slow client. A client at the end gets appends as they are applied, without a read. */
  private async send(
    { request: { access } }: FastifyReply,
    {
      stream,
      write,
      position,
    }: {
      readonly stream: EventStream;
      readonly write: (text: string) => void;
      readonly position: EventPosition;
    },
    first: RunAt,
    following: Following | undefined,
  ): Promise<void> {
    const push = (append: StreamAppend): boolean => {
      const events = stream.needsDrain ? undefined : position.ofAppend(append);
      if (events?.length) write(framesOf(events));
      return events !== undefined;
    };
    for (let at = first; !stream.isDisconnected && following?.changes.isOver !== true;) {
      const page = await this.reads.events(access, at, position);
      if (!page && position.from !== STREAM_START && !at.run.isFinished) throw eventsAreGone();
      const stored = page ? withOutcomes(position.ofPage(page, at.run), at.run) : [];
      const isAtEnd = (page?.isAtEnd ?? true) || position.isBehind(at.run);
      const events = [...stored, ...(isAtEnd && at.run.isFinished ? position.end(at.run) : [])];
      if (events.length > 0) write(framesOf(events));
      if (isAtEnd && (at.run.isFinished || !following)) return;
      await stream.drained();
      if (!isAtEnd || !following) continue;
      if (events.length === 0) write(stream.isOpen ? KEEP_ALIVE : '');
      at = await following.next(at, push);
      if (at.run.key !== first.run.key) throw eventsAreGone();
    }
    write('');
  }

  private async follow(request: ApiRequest, { run, seq }: RunAt, forMs: number): Promise<Following> {
    const { engine, authorizer, reads } = this;
    const { access } = request;
    const changes = new StreamChanges();
    const stop = await followStream({ engine, authorizer, request }, run.events, changes, forMs);
    const next: Following['next'] = async (last, onAppend) => {
      const hasStream = last.run.count('attempts') > 0 || last.run.fields.has('restart');
      const timer = setTimeout(
        () => changes.changed(last.seq),
        hasStream ? CHECK_MS : CHECK_WITHOUT_STREAM_MS,
      );
      const changed = await changes.next(onAppend).finally(() => clearTimeout(timer));
      return changes.isOver ? last : reads.run(access, run.id, Math.max(changed, last.seq) as CommitSeq);
    };
    try {
      // Another node's replica may be behind the position from which this node follows the namespace.
      const first = await reads.run(
        access,
        run.id,
        engine.namespaces.hasReplica(access.ns) ? seq : undefined,
      );
      return { changes, first, next, stop };
    } catch (error) {
      stop();
      throw error;
    }
  }
}

function framesOf(events: readonly NumberedEvent[]): string {
  let text = '';
  for (const { id, json } of events) text += `id: ${id}\ndata: ${json}\n\n`;
  return text;
}
