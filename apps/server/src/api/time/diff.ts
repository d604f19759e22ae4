import { hash } from 'node:crypto';
import { compareUtf8 } from '#codec';
import { commitSeq, type DifferencesRequest, LIMITS, type PastMoment, StateError } from '#contracts';
import type { Difference, PastReads, ReadResponse } from '#replication';
import { hasSameContent, NO_OBJECT } from '#state-machine';
import { invalidField } from '../../http/errors';
import { momentOf } from '../requests/parameters';
import type { DiffParameters } from './time.dto';

/** A page ends after this many reads of one namespace, even if it has found no difference yet. */
const READS_PER_PAGE = 16;

/**
 * The content of a cursor: both positions, so that all pages compare the same states, and the last id of each side. An
 * id of one namespace is never sent to the group of the other, which may be outside of its region pin.
 */
type Place = readonly [fromSeq: number, toSeq: number, leftId: string, rightId: string];

/** Reads a page of the differences between two moments of a namespace, or between two namespaces. */
export async function readDiff(
  reads: PastReads,
  ns: string,
  parameters: DiffParameters,
): Promise<ReadResponse> {
  const { with: other = ns, prefix, limit = LIMITS.pageRowsDefault, cursor } = parameters;
  const from = momentOf({ at: parameters.from, at_seq: parameters.from_seq }, 'from');
  const to = momentOf({ at: parameters.to, at_seq: parameters.to_seq }, 'to');
  if (from === undefined && parameters.with === undefined)
    throw invalidField('from_seq', 'is missing; send from_seq, from or with');
  const query = hash('sha256', JSON.stringify([ns, other, from, to, prefix]), 'base64url').slice(0, 8);
  const place = cursor === undefined ? undefined : decodePlace(query, cursor);
  // Checked for every page, because another replica may serve it.
  const fromSeq = await positionOf(reads, ns, place ? { seq: place[0] } : from, 'from_seq');
  const toSeq = await positionOf(reads, other, place ? { seq: place[1] } : to, 'to_seq');
  const all = { fromSeq: 0, prefix, limit: LIMITS.pageRows };
  const own = other === ns ? { ns, fromSeq, toSeq, prefix, limit } : { ...all, ns, toSeq: fromSeq };
  const left = new Side(reads, own, place?.[2]);
  const right = other === ns ? undefined : new Side(reads, { ...all, ns: other, toSeq }, place?.[3]);
  const objects: Uint8Array[] = [];
  let bytes = 0;
  for await (const difference of right ? between(left, right) : within(left)) {
    objects.push(entryOf(difference));
    bytes += difference.before.length + difference.after.length;
    if (objects.length >= limit || bytes >= LIMITS.pageBytes) break;
  }
  const next: Place = [fromSeq, toSeq, left.after, right?.after ?? ''];
  const isDone = left.isDone && (right?.isDone ?? true);
  const nextCursor = isDone ? undefined : Buffer.from([query, ...next].join('\n')).toString('base64url');
  return { outcome: { kind: 'page', objects, nextCursor }, commitSeq: commitSeq(right ? fromSeq : toSeq) };
}

/** Ids contain no line breaks. */
function decodePlace(query: string, cursor: string): Place {
  const text = Buffer.from(cursor, 'base64url').toString();
  const [, found, fromSeq, toSeq, leftId = '', rightId = ''] =
    /^(.{8})\n(\d{1,16})\n(\d{1,16})\n([^\n]*)\n([^\n]*)$/.exec(text) ?? [];
  if (found !== query) throw invalidField('cursor', 'the cursor is corrupt or belongs to another query');
  return [Number(fromSeq), Number(toSeq), leftId, rightId];
}

async function positionOf(
  reads: PastReads,
  ns: string,
  moment: PastMoment | undefined,
  field: string,
): Promise<number> {
  if (moment && 'seq' in moment && moment.seq === 0) return 0;
  try {
    return (await reads.timeline(ns, moment)).at.seq;
  } catch (error) {
    const reason = error instanceof StateError ? error.extras.errors?.[0]?.reason : undefined;
    throw reason === undefined ? error : invalidField(field, reason);
  }
}

/** The differences of one namespace, read page by page. */
class Side {
  private waiting: Difference[] = [];
  private next: string | undefined;
  private readsLeft = READS_PER_PAGE;

  /** `after` is the id up to which all differences were taken. */
  constructor(
    private readonly reads: PastReads,
    private readonly request: Omit<DifferencesRequest, 'kind'>,
    public after = '',
  ) {
    this.next = after;
  }

  get isDone(): boolean {
    return this.waiting.length === 0 && this.next === undefined;
  }

  /** Returns the next difference; `undefined` at the end, or if no reads are left. */
  async peek(): Promise<Difference | undefined> {
    while (this.waiting.length === 0 && this.next !== undefined) {
      this.after = this.next;
      if (this.readsLeft-- <= 0) break;
      const { found, next } = await this.reads.differences({ ...this.request, after: this.after });
      [this.waiting, this.next] = [found, next];
    }
    return this.waiting[0];
  }

  take(): Difference {
    const difference = this.waiting.shift() as Difference;
    this.after = difference.id;
    return difference;
  }
}

async function* within(side: Side): AsyncGenerator<Difference> {
  while (await side.peek()) yield side.take();
}

/** Joins the objects of two namespaces by id. Each side lists its objects as differences from position 0. */
async function* between(left: Side, right: Side): AsyncGenerator<Difference> {
  for (;;) {
    const [one, other] = [await left.peek(), await right.peek()];
    if ((!one && !left.isDone) || (!other && !right.isDone)) return;
    const order = one && other ? compareUtf8(one.id, other.id) : one ? -1 : 1;
    const id = (order <= 0 ? one : other)?.id;
    if (id === undefined) return;
    const before = order <= 0 ? left.take().after : NO_OBJECT;
    const after = order >= 0 ? right.take().after : NO_OBJECT;
    if (!hasSameContent(before, after)) yield { id, before, after };
  }
}

function entryOf({ id, before, after }: Difference): Uint8Array {
  const change = before.length === 0 ? 'added' : after.length === 0 ? 'removed' : 'changed';
  const start = `{"id":${JSON.stringify(id)},"change":"${change}","before":`;
  const parts = [
    start,
    before.length > 0 ? before : 'null',
    ',"after":',
    after.length > 0 ? after : 'null',
    '}',
  ];
  return Buffer.concat(parts.map((part) => (typeof part === 'string' ? Buffer.from(part) : part)));
}
