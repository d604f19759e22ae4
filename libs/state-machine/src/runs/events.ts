// The stream with the events of a run.
import { ByteWriter, decodeUtf8, encodeUtf8 } from '#codec';
import { isJsonStream, type ProducerPosition, type StreamResult, stringifyExactJson } from '#contracts';
import { NO_VALUE } from '../store/format';
import { countMessages, splitMessages } from '../streams/json-messages';
import { storeStream } from '../streams/stored-streams';
import { piecesFrom } from '../streams/stream-data';
import type { StreamRow } from '../streams/stream-row';
import type { RunsCommit } from './runs-commit';
import type { Question, StoredRun } from './stored-run';

const contentType = 'application/json';
/** Longer streams are not compared with their runs. Fixed, because logs are replayed. */
const COMPARED_BYTES = 16_777_216;
const COMPARED_APPENDS = 32_768;

export function createEvents(commit: RunsCommit, id: string, data: Uint8Array = NO_VALUE): boolean {
  const created = commit.changeStream({
    op: 'create',
    id,
    contentType,
    isClosed: false,
    data,
    sourceEpoch: 0,
  });
  return created.kind === 'stream';
}

export function appendEvents(
  commit: RunsCommit,
  id: string,
  messages: string,
  producer?: ProducerPosition,
): StreamResult {
  return commit.changeStream({
    op: 'append',
    id,
    contentType,
    data: encodeUtf8(messages),
    isLast: false,
    producer,
  });
}

/** Appends a `waiting` event for each question. */
export function announce(commit: RunsCommit, run: StoredRun, questions: readonly Question[]): void {
  const messages = questions.map(
    ({ id, data = null }) => `${stringifyExactJson({ type: 'waiting', data: { id, data } })},`,
  );
  if (messages.length > 0) appendEvents(commit, run.events, messages.join(''));
}

/** The events expire after their run. */
export function closeEvents(
  commit: RunsCommit,
  { events: id, retentionSeconds: ttlSeconds }: StoredRun,
): void {
  commit.changeStream({ op: 'append', id, contentType, data: NO_VALUE, isLast: true, ttlSeconds });
  commit.wakeReaders(id);
}

/** A successor appends to the events of the run that it continues. */
export function reopenEvents(commit: RunsCommit, id: string): void {
  const previous = commit.stream(id);
  if (!previous) return;
  const stream = { ...previous, isClosed: false, ttlSeconds: undefined, expiresAtMs: 0 };
  storeStream(commit.state, commit.ns, { id, stream, previous });
  commit.wakeReaders(id);
}

/** Begins an epoch at a position. Readers can't resume behind it by the number of an event, which other events had. */
export function markReplaced(commit: RunsCommit, id: string, from: number): void {
  const previous = commit.stream(id);
  if (!previous) return;
  const epochs = [...previous.epochs, { epoch: previous.epochs.at(-1)?.epoch ?? 0, from }];
  storeStream(commit.state, commit.ns, { id, stream: { ...previous, epochs }, previous });
}

/**
 * Makes the stream of an unfinished run without a worker match that run. A copy of the namespace can have later events or
 * none, and a worker of 0.2 can die before it has appended its questions. Returns `false` if that is not possible.
 */
export function alignEvents(commit: RunsCommit, run: StoredRun, { hasReaders = true } = {}): boolean {
  const asked = [...run.answers, ...run.unanswered, ...run.questions];
  const stream = commit.stream(run.events);
  if (stream && !isJsonStream(stream.contentType)) return false;
  const own = stream && ownEvents(commit, stream, run, new Set(asked.map(({ id }) => id)));
  if (stream && !own) return !stream.isClosed;
  // In a new fork, a new stream refuses the event ids of an earlier fork with that name.
  const isNewCopy = !hasReaders && stream?.forks === 0;
  if (stream && own && (isNewCopy || stream.isClosed || own.bytes.length < stream.tail)) {
    if (stream.forks > 0) return false;
    commit.changeStream({ op: 'delete', id: run.events });
    createEvents(commit, run.events, own.bytes);
    if (hasReaders) markReplaced(commit, run.events, own.bytes.length);
  }
  if (!stream && !createEvents(commit, run.events)) return false;
  announce(
    commit,
    run,
    asked.filter(({ id }) => !own?.announced.has(id)),
  );
  return true;
}

interface OwnEvents {
  readonly bytes: Uint8Array;
  /** The ids of the questions among them. */
  readonly announced: ReadonlySet<string>;
}

/** Returns the beginning of a stream that a run can have emitted; `undefined` if it is too long to tell. */
function ownEvents(
  commit: RunsCommit,
  stream: StreamRow,
  run: StoredRun,
  asked: ReadonlySet<string>,
): OwnEvents | undefined {
  const announced = new Set<string>();
  const kept = new ByteWriter(256);
  const own = (): OwnEvents => ({ bytes: kept.finish(), announced });
  const [isInterrupted, { lastWaitOffset }] = [run.value('interrupted') === true, run];
  let [appends, events] = [0, 0];
  // Between two attempts, the last event is the last one of a wait.
  const isComplete = (): boolean =>
    !isInterrupted && announced.size === asked.size && events >= lastWaitOffset;
  for (const { bytes } of piecesFrom(commit.state.rows, commit.ns, stream, 0)) {
    if (isComplete()) break;
    if (++appends > COMPARED_APPENDS || kept.length + bytes.length > COMPARED_BYTES) return undefined;
    commit.countRead(bytes.length);
    // Only a question or the last wait can end the run's own events within an append.
    const isBeforeWait = events < lastWaitOffset;
    const count = isBeforeWait ? countMessages(bytes) : 0;
    const crossesWait = isBeforeWait && events + count > lastWaitOffset;
    if (!crossesWait && !decodeUtf8(bytes).includes('"waiting"')) {
      kept.raw(bytes);
      events += count;
      continue;
    }
    for (const message of splitMessages(bytes)) {
      const question = questionOf(message);
      if (isComplete() || (question !== undefined && !asked.has(question))) return own();
      if (question !== undefined) announced.add(question);
      kept.raw(message);
      events += 1;
    }
  }
  return own();
}

function questionOf(message: Uint8Array): string | undefined {
  const json = decodeUtf8(message, 0, message.length - 1);
  if (!json.includes('"waiting"')) return undefined;
  const event = JSON.parse(json) as {
    type?: unknown;
    data?: { id?: unknown } | null;
  } | null;
  return event?.type === 'waiting' && typeof event.data?.id === 'string' ? event.data.id : undefined;
}
