import { Client, type OutputEvent, type RunContext } from '../../sdks/typescript/client/src';
import { RunRoutes } from '../../sdks/typescript/client/src/runs/protocol/routes';
import { Scratch } from '../../tools/launcher/scratch';
import { servedRun } from '../launcher/served-run';

/** Goal: a replay keeps the tokens of finished steps without reading them. Method: count the parsed tokens, on a real node. */
const scratch = new Scratch();
let url: string;
let parse: jest.SpiedFunction<RunRoutes['parse']>;
beforeAll(async () => {
  ({ url } = await scratch.start({ dataDir: await scratch.folder() }));
});
beforeEach(() => {
  parse = jest.spyOn(RunRoutes.prototype, 'parse');
});
afterEach(() => parse.mockRestore());
afterAll(() => scratch.clear());

const STEPS = ['a', 'b', 'c'];
/** Together, they need two pages of the journal. */
const tokensOf = (step: string) => Array.from({ length: 50 }, (_, at) => `token ${step}${at}`.padEnd(8_000));
const SHOWN = STEPS.flatMap((step) => [step, ...tokensOf(step)]);
const parsedTokens = () => parse.mock.calls.filter(([json]) => json.includes('"token ')).length;

async function steps({ emit, once }: RunContext): Promise<void> {
  for (const step of STEPS) {
    await emit(step);
    await once(step, async () => {
      for (const token of tokensOf(step)) await emit(token, { wait: false });
    });
  }
}

/** Returns the run, and the number of tokens that its last attempt has parsed. */
async function replayed(handler: (run: RunContext) => Promise<unknown>, fetch?: typeof globalThis.fetch) {
  const counted = (run: RunContext) => {
    parse.mockClear();
    return handler(run);
  };
  const run = await servedRun(new Client(url, { token: null, fetch }), counted, { suspendAfterSeconds: 0 });
  return { ...run, parsed: parsedTokens() };
}

it.each([1, 2])('parses no token at a wake-up in attempt %i', async (attempts) => {
  const run = await replayed(async (context) => {
    await steps(context);
    if (context.attempt < attempts) throw new Error('the next attempt appends the tokens again');
    await context.ask('go');
    await context.emit('a');
  });
  expect(run).toMatchObject({ status: 'done', attempts, parsed: 0 });
  expect(run.shown).toEqual([...SHOWN, 'a']);
});

it('counts skipped tokens as the output of the step around them', async () => {
  const run = await replayed(async (context) => {
    await context.once('outer', async () => {
      await steps(context);
      await context.ask('inner');
    });
    await context.emit('b');
    await context.ask('go');
    await context.emit('c');
  });
  expect(run).toMatchObject({ status: 'done', parsed: 0 });
  expect(run.shown).toEqual([...SHOWN, 'b', 'c']);
});

it('gives a refused event no offset', async () => {
  const run = await replayed(async (context) => {
    const { ask, emit, once } = context;
    const offsets = await once('stream', async () => {
      await Promise.allSettled([emit('token 1'), emit('x'.repeat(1_100_000)), emit('token 2')]);
      return context.output.map(({ offset }) => offset);
    });
    await ask('go');
    await emit('token 2');
    return offsets;
  });
  expect(run).toMatchObject({ output: [1, 2], shown: ['token 1', 'token 2', 'token 2'], parsed: 0 });
});

const withoutPreference: typeof fetch = (input, init) => {
  const headers = new Headers(init?.headers);
  headers.delete('prefer');
  return fetch(input, { ...init, headers });
};

it.each([
  ['packs it', undefined, 150],
  ['ignores the preference, as 0.3 does', withoutPreference, 0],
])('gives a handler all earlier output if the server %s', async (_, fetch, parsed) => {
  let reads: (readonly OutputEvent[])[] = [];
  const run = await replayed(async (context) => {
    await steps(context);
    await context.ask('go');
    reads = [context.output, context.output];
  }, fetch);
  expect(run.parsed).toBe(parsed);
  expect(run.shown).toEqual(SHOWN);
  expect(reads[0]).toEqual(SHOWN.map((data, at) => ({ type: 'output', data, offset: at + 1 })));
  expect(new Set(reads.flat()).size).toBe(SHOWN.length);
});
