import fc from 'fast-check';
import { LIMITS } from '#contracts';
import { SseParser } from '#testkit';
import { startTestServer, type TestServer } from './test-server';

/**
 * Goal: any text, cut at any byte, reads back exactly in every read mode. Method: random texts and cuts, read after the
 * last append and between appends. Events are parsed by the rules of the HTML standard.
 */
const RUNS = { seed: Number(process.env['SEED'] ?? 31), numRuns: Number(process.env['RUNS'] ?? 25) };
const TEXT = { 'content-type': 'text/plain' };
const AWKWARD = ['\n', '\r', '\r\n', ' ', 'a', 'é', '€', '😀', '\0', '\ufeff', '\u2028', ':', 'data: ', '$1'];

let test: TestServer;
let count = 0;
beforeAll(async () => {
  test = await startTestServer();
});

const get = (path: string) => fetch(`http://127.0.0.1:${test.server.httpPort}${path}`);
const append = (path: string, body: Buffer) => test.send('POST', path, { headers: TEXT, body });
const close = (path: string) => test.send('POST', path, { headers: { 'stream-closed': 'true' } });
/** Server-sent events have no way to carry a carriage return in text. */
const withLineFeeds = (text: string) => text.replace(/\r\n?/g, '\n');

async function create(): Promise<string> {
  const path = `/v1/n/streams/${++count}`;
  await test.send('PUT', path, { headers: TEXT });
  return path;
}

/** A client that continues at its offset with a new request each time. */
class Reader {
  private readonly parts: Buffer[] = [];
  private offset = '-1';

  constructor(
    private readonly path: string,
    private readonly mode: string,
  ) {}

  get text(): string {
    return Buffer.concat(this.parts).toString();
  }

  async catchUp(until: 'upToDate' | 'streamClosed' = 'upToDate', opened?: Response): Promise<void> {
    const response = opened ?? (await this.open());
    if (this.mode.includes('sse')) return this.readEvents(response, until);
    this.parts.push(Buffer.from(await response.arrayBuffer()));
    this.offset = response.headers.get('stream-next-offset')!;
    if (!response.headers.has('stream-up-to-date')) await this.catchUp();
  }

  open(): Promise<Response> {
    return get(`${this.path}?offset=${this.offset}${this.mode}`);
  }

  private async readEvents({ body, headers }: Response, until: string): Promise<void> {
    const parser = new SseParser();
    const encoding = headers.has('stream-sse-data-encoding') ? 'base64' : 'utf8';
    for await (const bytes of body!) {
      for (const { type, data } of parser.push(bytes as Uint8Array)) {
        if (type === 'data') this.parts.push(Buffer.from(data, encoding));
        if (type !== 'control') continue;
        const control = JSON.parse(data) as Record<string, string>;
        this.offset = control['streamNextOffset']!;
        if (control[until]) return;
      }
    }
  }
}

const MODES = ['', '&live=long-poll', '&live=sse&encoding=base64', '&live=sse'];

async function expectExact(pieces: readonly Buffer[]): Promise<void> {
  const path = await create();
  const readers = () => MODES.map((mode) => new Reader(path, mode));
  const [resuming, late, connected] = [readers(), readers(), readers().slice(2)];
  const reading: Promise<void>[] = [];
  for (const reader of connected) reading.push(reader.catchUp('streamClosed', await reader.open()));
  for (const piece of pieces) {
    await append(path, piece);
    await Promise.all(resuming.map((reader) => reader.catchUp()));
  }
  await close(path);
  await Promise.all([...reading, ...[...resuming, ...late].map((reader) => reader.catchUp())]);
  const text = Buffer.concat(pieces).toString();
  const expected = [text, text, text, withLineFeeds(text)];
  expect([...resuming, ...late, ...connected].map((reader) => reader.text)).toEqual([
    ...expected,
    ...expected,
    ...expected.slice(2),
  ]);
}

it('reads any text, cut at any byte', async () => {
  const texts = fc.array(fc.oneof(fc.constantFrom(...AWKWARD), fc.string({ unit: 'binary', maxLength: 1 })), {
    maxLength: 8,
  });
  await fc.assert(
    fc.asyncProperty(texts, fc.infiniteStream(fc.integer({ min: 1, max: 4 })), async (parts, lengths) => {
      const pieces: Buffer[] = [];
      for (
        let rest = Buffer.from(parts.join(''));
        rest.length > 0;
        rest = rest.subarray(pieces.at(-1)!.length)
      )
        pieces.push(rest.subarray(0, lengths.next().value as number));
      await expectExact(pieces);
    }),
    RUNS,
  );
}, 120_000);

it('keeps pieces that begin with a line break or a space', () =>
  expectExact(
    ['Recipe:', '\n\n## Heading', '\n', ' a', '\n  b\r', '\nc'].map((piece) => Buffer.from(piece)),
  ));

it('joins a character that the end of a page divides', async () => {
  const bytes = Buffer.from(`😀${'a'.repeat(LIMITS.streamPageBytes - 4)}😀`);
  await expectExact([bytes.subarray(0, 2), bytes.subarray(2, -2), bytes.subarray(-2)]);
}, 60_000);

it('sends the whole character to a reader whose offset divides it', async () => {
  const path = await create();
  const euro = Buffer.from('€');
  const offset = (await append(path, euro.subarray(0, 1))).headers['stream-next-offset'] as string;
  await append(path, euro.subarray(1));
  await close(path);
  expect((await test.send('GET', `${path}?offset=${offset}&live=sse`)).text).toContain('data:€\n');
});

it('ends a closed stream whose last character is incomplete', () =>
  expectExact([Buffer.from('a€').subarray(0, -1)]));
