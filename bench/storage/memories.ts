import { randomBytes, randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../tools/launcher/until';

export const BODY_BYTES = 10_000;
const NAMESPACES = 20;
const OBJECTS_PER_USER = 10;
const OBJECTS_PER_BATCH = 25;
const WRITERS = 3;
/** Bodies are slices of one random text. It is far longer than the window of any compression. */
const TEXT = randomBytes(48 * 2 ** 20).toString('base64');
const ERASED = -1;
const RETRY_MS = 500;
const WRITE_DEADLINE_MS = 60_000;
const ERASURE_DEADLINE_MS = 3_600_000;

const userOf = (object: number): number => Math.floor(object / OBJECTS_PER_USER);
const namespaceOf = (object: number): string => `tenant-${userOf(object) % NAMESPACES}`;
const bodyAt = (offset: number): string => TEXT.slice(offset, offset + BODY_BYTES);

/** Writes objects like memories with an embedding, and records the acknowledged version of each. */
export class Memories {
  writtenBytes = 0;
  /** Requests that were repeated after an election or an overload, as an SDK does. */
  retries = 0;
  /** For each object, the offset of its body in the text. */
  private readonly offsets: Int32Array;
  /** The paths of the erasures that had no receipt when they were last read. */
  private readonly erasures = new Set<string>();

  constructor(
    private readonly url: string,
    count: number,
  ) {
    this.offsets = new Int32Array(count);
  }

  /** Writes a random share of the objects that are not erased. */
  async write(share: number): Promise<void> {
    const batches: number[][] = [];
    const open = new Map<string, number[]>();
    for (const [object, offset] of this.offsets.entries()) {
      if (offset === ERASED || Math.random() >= share) continue;
      const ns = namespaceOf(object);
      const batch = open.get(ns) ?? [];
      if (batch.push(object) === 1) batches.push(batch);
      open.set(ns, batch.length < OBJECTS_PER_BATCH ? batch : []);
    }
    const writer = async (): Promise<void> => {
      for (let batch = batches.pop(); batch !== undefined; batch = batches.pop()) await this.put(batch);
    };
    await Promise.all(Array.from({ length: WRITERS }, writer));
  }

  /** Starts an erasure. No write that begins after this call includes the user. */
  async erase(user: number): Promise<void> {
    const first = user * OBJECTS_PER_USER;
    this.offsets.fill(ERASED, first, first + OBJECTS_PER_USER);
    const path = `/v1/${namespaceOf(first)}`;
    const started = await this.send(`${path}/erase`, JSON.stringify({ tags: { user: `u${user}` } }));
    const { id } = JSON.parse(started) as { id: string };
    this.erasures.add(`${path}/erasures/${id}`);
  }

  /** Resolves with the number of erasures that have no receipt yet. */
  async countErasing(): Promise<number> {
    for (const path of this.erasures) {
      const { state } = JSON.parse(await this.send(path)) as { state: string };
      if (state === 'done') this.erasures.delete(path);
    }
    return this.erasures.size;
  }

  async awaitReceipts(): Promise<void> {
    const areDone = async (): Promise<boolean> => {
      await delay(RETRY_MS);
      return (await this.countErasing()) === 0;
    };
    await until('the receipts of all erasures', areDone, ERASURE_DEADLINE_MS);
  }

  /** Throws unless the lines of a dump are exactly the acknowledged objects. Resolves with their number. */
  async expectIn(dump: AsyncIterable<string>): Promise<number> {
    const missing = new Set([...this.offsets.keys()].filter((object) => this.offsets[object] !== ERASED));
    const expected = missing.size;
    for await (const line of dump) {
      const { ns, id, body } = JSON.parse(line) as Record<'ns' | 'id' | 'body', string>;
      const object = Number(id);
      const isExpected = missing.delete(object) && ns === namespaceOf(object);
      if (!isExpected || body !== bodyAt(this.offsets[object] ?? 0))
        throw new Error(`the restore has an erased or outdated version of object ${id} in ${ns}`);
    }
    if (missing.size > 0) throw new Error(`the restore lacks ${missing.size} of ${expected} objects`);
    return expected;
  }

  private async put(objects: readonly number[]): Promise<void> {
    const ops = objects.map((object) => {
      const offset = randomInt(TEXT.length - BODY_BYTES);
      this.offsets[object] = offset;
      // Base64 needs no escapes, and `JSON.stringify` would search for them.
      return `{"op":"put","id":"${object}","tags":{"user":"u${userOf(object)}"},"body":"${bodyAt(offset)}"}`;
    });
    await this.send(`/v1/${namespaceOf(objects[0] ?? 0)}/batch`, `{"ops":[${ops.join()}]}`);
    this.writtenBytes += objects.length * BODY_BYTES;
  }

  private async send(path: string, body?: string): Promise<string> {
    const untilMs = performance.now() + WRITE_DEADLINE_MS;
    const headers = { 'content-type': 'application/json' };
    for (;;) {
      const response = await fetch(
        this.url + path,
        body === undefined ? {} : { method: 'POST', headers, body },
      );
      const text = await response.text();
      if (response.ok) return text;
      if (![429, 503, 504].includes(response.status) || performance.now() > untilMs)
        throw new Error(`${path} was refused with ${response.status}: ${text}`);
      this.retries++;
      await delay(RETRY_MS);
    }
  }
}
