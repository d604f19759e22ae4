import { createHash, randomUUID } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { BatchOperation, StoredObject } from '#client';
import type { SeededStream } from '#testkit';
import { filler, type Markers, newMarker } from './markers';
import { difference, type Load } from './workloads';

export const INDEXED_PATH = '$.color';
const INDEX = `field ${INDEXED_PATH}`;
/** Outlasts a sickness. */
const INDEX_DEADLINE_MS = 90_000;
const INDEX_POLL_MS = 500;
/** Each tenant always has this many documents. They fill the disks. */
export const DOCUMENTS = 32;
export const DOCUMENT_BYTES = 30_000;
const NOTES = 12;
const COLORS = ['red', 'green', 'blue'];

interface Body {
  readonly color: string;
  readonly text: string;
}

/** The objects of a tenant after an acknowledged write: the color and a digest of each, by its id. */
export interface Moment {
  readonly commitSeq: number;
  readonly objects: ReadonlyMap<string, string>;
}

const summaryOf = ({ color, text }: Body): string =>
  `${color} ${createHash('sha1').update(text).digest('base64')}`;

/** A namespace, and the journal of its acknowledged writes. It has one caller at a time. */
export class Tenant {
  /** The number of runs that were sent to it. */
  runs = 0;
  private journal: Moment = { commitSeq: 0, objects: new Map() };
  /** Every version of every object has one of them. */
  private readonly noteMarker = newMarker();
  private readonly documentMarker = newMarker();

  constructor(
    private readonly load: Load,
    readonly name: string,
  ) {}

  get markers(): Markers {
    return {
      [`a note of ${this.name}`]: this.noteMarker,
      [`a document of ${this.name}`]: this.documentMarker,
    };
  }

  /** The first write, which creates the namespace. No later write deletes its note. */
  async create(random: SeededStream): Promise<void> {
    const documents = Array.from({ length: DOCUMENTS }, (_, at) => this.document(at, random));
    await this.write(new Map([this.note('plan', random), ...documents]));
  }

  /** Writes or deletes a note, and sometimes replaces a document in the same commit. */
  async change(random: SeededStream): Promise<Moment> {
    const [id, body] = this.note(`note-${random.below(NOTES)}`, random);
    const isDeleted = this.journal.objects.has(id) && random.chance(0.4);
    const documents = random.chance(0.3) ? [this.document(random.below(DOCUMENTS), random)] : [];
    await this.write(new Map([[id, isDeleted ? undefined : body], ...documents]));
    return this.journal;
  }

  async rewind(moment: Moment): Promise<void> {
    const { client, ledger } = this.load;
    const options = { atSeq: moment.commitSeq, idempotencyKey: randomUUID() };
    await ledger.persist('rewinds', () => client.rewind(this.name, options));
    this.journal = moment;
  }

  /** Compares all objects except those of runs with the journal, and also the result of a query of the index. */
  async problem(): Promise<string | undefined> {
    const { client, ledger } = this.load;
    const color = COLORS[this.journal.commitSeq % COLORS.length]!;
    const query = { where: { [INDEXED_PATH]: { eq: color } } };
    const accessPath = await this.accessPath(query);
    const [listed, queried] = await ledger.persist('tenants', () =>
      Promise.all([client.list<Body>(this.name).all(), client.query<Body>(this.name, query).all()]),
    );
    const ofColor = [...this.journal.objects].filter(([, summary]) => summary.startsWith(color));
    return (
      mismatch(
        this.name,
        listed.filter(({ id }) => !id.startsWith('runs/')),
        this.journal.objects,
      ) ??
      mismatch(`the index of ${this.name}`, queried, new Map(ofColor)) ??
      difference(`the query plan of ${this.name}`, accessPath, INDEX)
    );
  }

  /** The index of a new tenant is built in the background, so this waits for it, up to a deadline. */
  private async accessPath(query: object): Promise<string> {
    const { client, ledger } = this.load;
    const body = { ns: this.name, ...query };
    for (const deadline = AbortSignal.timeout(INDEX_DEADLINE_MS); ; await delay(INDEX_POLL_MS)) {
      const plan = await ledger.persist('tenants', () =>
        client.request('POST', '/admin/explain-query', { body }),
      );
      const { index } = plan.json as { index: string };
      if (index === INDEX || deadline.aborted) return index;
    }
  }

  private note(id: string, random: SeededStream): readonly [string, Body] {
    return [id, { color: random.pick(COLORS), text: filler(20) + this.noteMarker }];
  }

  private document(number: number, random: SeededStream): readonly [string, Body] {
    return [
      `document-${number}`,
      { color: random.pick(COLORS), text: filler(DOCUMENT_BYTES) + this.documentMarker },
    ];
  }

  /** A change without a body deletes its object. */
  private async write(changes: ReadonlyMap<string, Body | undefined>): Promise<void> {
    const { client, ledger } = this.load;
    const operations = Array.from(changes, ([id, body]): BatchOperation =>
      body ? { op: 'put', id, body } : { op: 'delete', id },
    );
    const idempotencyKey = randomUUID();
    const result = await ledger.persist('tenants', () =>
      client.batch(this.name, operations, { idempotencyKey }),
    );
    const objects = new Map(this.journal.objects);
    for (const [id, body] of changes) {
      if (body) objects.set(id, summaryOf(body));
      else objects.delete(id);
    }
    this.journal = { commitSeq: result.commit_seq, objects };
  }
}

/** Describes the first object that differs from the journal. */
function mismatch(
  subject: string,
  objects: readonly StoredObject<Body>[],
  wanted: Moment['objects'],
): string | undefined {
  const found = new Map(
    objects.map(({ id, body }) => [id, wanted.has(id) ? summaryOf(body) : 'a foreign object']),
  );
  return [...found.keys(), ...wanted.keys()]
    .map((id) => difference(`${id} in ${subject}`, found.get(id), wanted.get(id)))
    .find(Boolean);
}
