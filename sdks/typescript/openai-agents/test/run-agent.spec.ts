// Goal: a served agent reaches the session, the result, the effects and the model requests of the SDK's `run`. Method: call
// and serve the same agents with a scripted model, and disturb their workers.
import { AsyncLocalStorage } from 'node:async_hooks';
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import { currentRun, type Run, RunFailed, type RunHandler } from '@agentstate/client';
import { AgentStateSession, runAgent } from '@agentstate/openai-agents';
import * as sdk from '@openai/agents-core';
import { removeAllTools } from '@openai/agents-core/extensions';
import fc from 'fast-check';
import { z } from 'zod';
import { client, type Disturbance, type Question, until, World } from './world.js';

sdk.setTracingDisabled(true);
// The clients of killed workers report their outage.
vi.spyOn(console, 'warn').mockReturnValue();
sdk.setDefaultModelProvider({ getModel: () => expect.unreachable() });

type Call = readonly [tool: string, values: object];
type Turn = readonly [text: string, ...calls: Call[]];
interface Cart {
  items: number;
}
interface Shape {
  readonly agent: Parameters<typeof runAgent>[0];
  readonly context?: () => Cart;
  readonly maxTurns?: number;
  readonly runConfig?: Partial<sdk.RunConfig>;
}

const MESSAGES = ['first', 'second'];
const LOOK: Call = ['look', {}];
const REFUND: Call = ['refund', { amount: 40 }];
const DONE: Turn = ['All done.'];
const AMOUNT = { type: 'object', properties: {}, required: [], additionalProperties: true } as const;

/** Replies to the message "first" with its turns. Like a provider, it refuses a call without a result. */
function script(world: World | undefined, turns: readonly Turn[]): sdk.Model {
  async function* stream(request: sdk.ModelRequest): AsyncGenerator<sdk.StreamEvent> {
    const input = typeof request.input === 'string' ? [sdk.user(request.input)] : request.input;
    const idsOf = (type: string) =>
      input.flatMap((one) => (one.type === type && 'callId' in one ? [one.callId] : []));
    const prompts = JSON.stringify(input.filter((one) => 'role' in one && one.role === 'user'));
    const calls = idsOf('function_call');
    if (calls.sort().join() !== idsOf('function_call_result').sort().join() || prompts.includes('poison'))
      throw Object.assign(new Error(`invalid history: ${JSON.stringify(input)}`), { status: 400 });
    const message = prompts.match(/first|second|next/g)!.at(-1)!;
    const turn = Math.max(0, ...calls.map((id) => Number(id!.split('-')[1]) + 1));
    const [text, ...tools] = message === 'first' ? turns[turn]! : (['Hello again.'] as Turn);
    yield { type: 'output_text_delta', delta: text.slice(0, 3) };
    const { systemInstructions, modelSettings } = request;
    await world?.step('model', systemInstructions, modelSettings, request.tools.length, input);
    if (world && !currentRun()) world.text += text;
    yield { type: 'output_text_delta', delta: text.slice(3) };
    const id = `${message}-${turn}`;
    const output = tools.map(([name, values], at): sdk.FunctionCallItem => {
      return {
        type: 'function_call',
        callId: `call-${turn}-${at}-${name}`,
        name,
        arguments: JSON.stringify(values),
      };
    });
    const usage = { inputTokens: 1, outputTokens: 1, totalTokens: 2 };
    yield {
      type: 'response_done',
      response: { id, usage, output: [{ ...sdk.assistant(text), id }, ...output] },
    };
  }
  return {
    getStreamedResponse: stream,
    async getResponse(request) {
      for await (const event of stream(request))
        if (event.type === 'response_done') return { output: event.response.output, usage: new sdk.Usage() };
      return expect.unreachable();
    },
  };
}

interface ToolOptions {
  readonly before?: () => Promise<unknown>;
  readonly result?: (cart: Cart) => unknown;
  readonly needsApproval?: boolean | ((context: unknown, values: unknown) => Promise<boolean>);
  readonly errorFunction?: null;
  readonly timeoutMs?: number;
  readonly timeoutErrorFunction?: () => string;
  readonly outputGuardrails?: sdk.ToolOutputGuardrailDefinition[];
}

function tool(world: World, name: string, { before, result, ...options }: ToolOptions = {}): sdk.Tool {
  return sdk.tool({
    ...{
      name,
      description: name,
      parameters: { ...AMOUNT, required: [] },
      strict: false as const,
      ...options,
    },
    async execute(values: unknown, run?: sdk.RunContext) {
      await before?.();
      await world.step(name, values);
      return result?.(run!.context as Cart) ?? `${name} done`;
    },
  });
}

function shop(world: World, turns: Turn[], { tools = [], ...fields }: Partial<sdk.AgentOptions> = {}): Shape {
  const all = [tool(world, 'look'), tool(world, 'refund', { needsApproval: true }), ...tools];
  const instructions = fields.name ?? 'shop';
  return {
    agent: new sdk.Agent({ name: 'shop', instructions, model: script(world, turns), tools: all, ...fields }),
  };
}

const APPROVAL: Turn[] = [['Looking.', LOOK], ['Paying.', REFUND], DONE];
const MOVE: Turn = ['Moving.', ['transfer_to_billing', {}]];

function guarded(world: World, trips: boolean): Shape {
  const verdict = (tripwireTriggered: boolean) => Promise.resolve({ tripwireTriggered, outputInfo: null });
  return shop(world, APPROVAL, {
    inputGuardrails: [{ name: 'in', execute: () => verdict(false) }],
    outputGuardrails: [
      { name: 'out', execute: ({ agentOutput }) => verdict(trips && agentOutput === DONE[0]) },
    ],
  });
}

const SHAPES: Record<string, (world: World) => Shape> = {
  text: (world) => shop(world, [DONE]),
  'sequence of tools': (world) => shop(world, [['One.', LOOK], ['Two.', ['look', { amount: 2 }]], DONE]),
  'parallel tools': (world) =>
    shop(world, [['Both.', LOOK, ['slow', {}]], DONE], {
      tools: [tool(world, 'slow', { before: () => world.after('look') })],
    }),
  approval: (world) => shop(world, APPROVAL),
  'parallel approvals': (world) =>
    shop(world, [['Four.', REFUND, ['pay', {}], ['refund', { amount: 900 }], LOOK], DONE], {
      tools: [tool(world, 'pay', { needsApproval: true, before: () => world.after('refund') })],
    }),
  'conditional approval': (world) => {
    const needsApproval = (_: unknown, values: unknown) =>
      Promise.resolve(JSON.stringify(values).includes('50'));
    const turns: Turn[] = [['Small.', ['pay', { amount: 5 }]], ['Large.', ['pay', { amount: 50 }]], DONE];
    return shop(world, turns, { tools: [tool(world, 'pay', { needsApproval })] });
  },
  handoff: (world) => {
    const { agent } = shop(world, [MOVE, ['Paying.', REFUND], DONE], { name: 'billing' });
    return shop(world, [MOVE], { handoffs: [agent] });
  },
  'filtered handoff': (world) => {
    const { agent } = shop(world, [DONE], { name: 'billing' });
    return shop(world, [MOVE], { handoffs: [sdk.handoff(agent, { inputFilter: removeAllTools })] });
  },
  'agent as a tool': (world) => {
    const { agent } = shop(world, [], {
      name: 'clerk',
      model: script(undefined, [['', REFUND], ['refund done']]),
    });
    return shop(world, [['Asking.', ['clerk', { input: 'first' }]], DONE], { tools: [agent.asTool({})] });
  },
  'changed context': (world) => ({
    ...shop(world, [['Adding.', ['add', {}]], ['Paying.', REFUND], DONE], {
      tools: [tool(world, 'add', { result: (cart) => ({ 'add done': ++cart.items }) })],
      instructions: ({ context }) => JSON.stringify(context),
    }),
    context: () => ({ items: 0 }),
  }),
  guardrails: (world) => guarded(world, false),
  'tripped guardrail': (world) => guarded(world, true),
  'structured output': (world) => {
    const schema = { ...AMOUNT, required: [] };
    const outputType = { type: 'json_schema', name: 'cart', strict: false, schema } as never;
    const { agent } = shop(world, [MOVE, ['{"items":2}']], { name: 'billing', outputType });
    return shop(world, [MOVE], { handoffs: [agent] });
  },
  'failing tool': (world) =>
    shop(world, [['Trying.', ['buy', {}]], DONE], {
      tools: [tool(world, 'buy', { before: () => Promise.reject(new Error('out of stock')) })],
    }),
  'output of a tool': (world) => shop(world, [['One.', LOOK]], { toolUseBehavior: 'stop_on_first_tool' }),
  'forced tool': (world) =>
    shop(world, [['One.', LOOK], DONE], { modelSettings: { toolChoice: 'required' } }),
  'turn limit': (world) => ({
    ...shop(world, [['One.', LOOK], ['Two.', REFUND], ['Three.', ['look', { amount: 3 }]], DONE]),
    maxTurns: 3,
  }),
  'named model': (world) => ({
    ...shop(world, [], { model: 'gpt-5' }),
    runConfig: { modelProvider: { getModel: () => script(world, APPROVAL) } },
  }),
};

const sessionOf = ({ namespace }: World) => new AgentStateSession(client, { namespace, sessionId: 'chat' });
const namesOf = ({ steps }: World) => steps.map(([name]) => name);

async function call(
  world: World,
  { agent, context, runConfig, maxTurns }: Shape,
  message: string,
): Promise<unknown> {
  const options = { session: sessionOf(world), context: context?.(), maxTurns };
  const runner = new sdk.Runner(runConfig);
  let result = await runner.run(agent, message, options);
  while (result.interruptions.length > 0) {
    for (const item of result.interruptions) {
      const answer = world.answer({
        tool: item.name,
        arguments: JSON.parse(item.arguments!) as Question['arguments'],
      });
      if (answer === true) result.state.approve(item);
      else result.state.reject(item, { message: answer });
    }
    result = await runner.run(agent, result.state, options);
  }
  return result.finalOutput;
}

function serve(
  world: World,
  { agent, ...options }: Shape,
  messages: unknown[],
  answers?: boolean,
): Promise<void> {
  return world.serve((own) => runAgent(agent, own, options), messages, answers);
}

async function outcomeOf(world: World) {
  const { results, steps, questions, text } = world;
  return { results, steps, questions, text, items: await sessionOf(world).getItems() };
}

// One seeded disturbance for each shape. With ALL_STEPS, each disturbance at each step and request.
test.each(Object.entries(SHAPES))('served like called: %s', async (name, build) => {
  const original = new World();
  const shape = build(original);
  for (const message of MESSAGES)
    original.results.push(await call(original, shape, message).catch((error: Error) => error.name));
  const called = await outcomeOf(original);

  async function check(disturbance: Disturbance, at: number): Promise<boolean> {
    const [world, label] = [new World(disturbance, at), `${disturbance} at ${at}`];
    await serve(world, build(world), disturbance === 'stop' ? [...MESSAGES, 'next'] : MESSAGES);
    const served = await outcomeOf(world);
    if (disturbance === 'stop') {
      expect([served.results.includes('stopped'), served.results.at(-1)], label).toEqual([
        true,
        'Hello again.',
      ]);
      const request = JSON.stringify(served.steps.at(-1));
      for (const message of MESSAGES) expect(request.split(`"${message}"`), label).toHaveLength(2);
      for (const tool of namesOf(world))
        if (tool !== 'model') expect(request, label).toContain(`${String(tool)} done`);
      return true;
    }
    if (disturbance === 'kill after a request') {
      // A step that has ended just before the kill may not be stored.
      expect(served.steps.length, label).toBeLessThanOrEqual(called.steps.length + 2);
      served.steps = [...new Map(served.steps.map((step) => [JSON.stringify(step), step])).values()];
    } else expect(world.isDisturbed, label).toBe(disturbance !== 'none');
    expect(served, label).toEqual(called);
    return world.isDisturbed;
  }

  const kinds = ['kill', 'deploy', 'stop', 'kill after a request'] as const;
  const cases = kinds.flatMap((kind) => called.steps.map((_, at) => [kind, at + 1] as const));
  if (!process.env['ALL_STEPS']) {
    const [[kind, at] = cases[0]!] = fc.sample(fc.constantFrom(...cases), {
      seed: Object.keys(SHAPES).indexOf(name),
    });
    return void (await Promise.all([check('none', 0), check(kind, at)]));
  }
  await Promise.all([check('none', 0), ...cases.map(([kind, at]) => check(kind, at))]);
  const batch = (at: number) =>
    Array.from({ length: 8 }, (_, more) => check('kill after a request', at + more));
  for (let at = called.steps.length + 1; (await Promise.all(batch(at))).every(Boolean);) at += 8;
});

test('a thread continues after a stop during an approval', async () => {
  const world = new World();
  await serve(world, shop(world, [['Both.', LOOK, REFUND]]), MESSAGES, false);
  expect(world.results).toEqual(['stopped', 'Hello again.']);
  expect(JSON.stringify(world.steps.at(-1))).toContain('look done');
});

test('a stop keeps the text so far', async () => {
  const world = new World('stop', 1);
  await serve(world, shop(world, [DONE]), ['first']);
  expect(await sessionOf(world).getItems()).toMatchObject([
    { content: 'first' },
    { content: [{ text: 'All' }] },
  ]);
});

test('bad input fails only its run', async () => {
  const world = new World();
  await serve(world, shop(world, []), [7, 'poison', 'next']);
  const reasons: unknown[] = [
    expect.stringContaining('the input is not a message'),
    'the provider rejected the request',
  ];
  expect(world.results).toEqual([...reasons, 'Hello again.']);
});

test.each([
  [new Error('down'), 5],
  [new RunFailed('no'), 1],
])('an error of a tool repeats only the tool: %s', async (error, attempts) => {
  const [world, before] = [new World(), vi.fn().mockRejectedValue(error)];
  const tools = [tool(world, 'buy', { before, errorFunction: null })];
  await serve(world, shop(world, [['Trying.', ['buy', {}]]], { tools }), MESSAGES);
  expect([before.mock.calls.length, world.steps.length, world.results[1]]).toEqual([
    attempts,
    2,
    'Hello again.',
  ]);
});

test('the history and results can exceed a request', async () => {
  const [world, large] = [new World('kill', 3), '😀"'.repeat(300_000)];
  const tools = [tool(world, 'read', { result: () => large })];
  await serve(world, shop(world, [['One.', ['read', {}]], ['Two.', REFUND], DONE], { tools }), ['first']);
  expect(namesOf(world)).toEqual(['model', 'read', 'model', 'refund', 'model']);
  expect(JSON.stringify(await sessionOf(world).getItems()).includes(JSON.stringify(large))).toBe(true);
});

test('needsApproval gets the parsed input', async () => {
  const world = new World();
  const pay = sdk.tool({
    name: 'pay',
    description: 'Pays.',
    parameters: z.object({ amount: z.number().default(50) }),
    needsApproval: (_, { amount }) => Promise.resolve(amount > 10),
    execute: () => 'paid',
  });
  await serve(world, shop(world, [['Paying.', ['pay', {}]], DONE], { tools: [pay] }), ['first']);
  expect(world.questions).toHaveLength(1);
});

describe.each([60, 0])('with suspendAfterSeconds %i', (suspendAfterSeconds) => {
  const PAY: Call = ['pay', {}];
  const TIMEOUT_MS = 1_000;
  const ask = (id = 'sure') => currentRun()!.ask(id, { arguments: {} });
  const lastRequest = ({ steps }: World) => JSON.stringify(steps.at(-1));
  let world: World;
  beforeEach(() => {
    world = new World();
    world.suspendAfterSeconds = suspendAfterSeconds;
    world.beforeAnswer = (id) => world.runs.wait(id);
  });

  /** Continues only after the question of another tool is open. */
  async function outlastQuestion(): Promise<void> {
    for await (const { type } of world.runs.events(currentRun()!.id)) if (type === 'waiting') break;
    expect(await world.runs.get(currentRun()!.id)).toMatchObject({ status: 'running' });
  }

  test('a tool works beside one that waits, and the session equals that of a called agent', async () => {
    const check = vi.fn(() => Promise.resolve({ behavior: { type: 'allow' } } as const));
    const outputGuardrails = [sdk.defineToolOutputGuardrail({ name: 'check', run: check })];
    const pause = vi.fn(() =>
      ask()
        .then(() => ask('again'))
        .then(() => currentRun()!.sleep('nap', 0.05)),
    );
    const tools = [
      tool(world, 'slow', { before: outlastQuestion, outputGuardrails }),
      tool(world, 'pay', { before: pause }),
    ];
    const turns: Turn[] = [['One.', LOOK], ['Both.', ['slow', {}], PAY], DONE];
    await serve(world, shop(world, turns, { tools }), ['first']);
    const called = new World();
    await call(called, shop(called, turns, { tools: [tool(called, 'slow'), tool(called, 'pay')] }), 'first');
    expect(await outcomeOf(world)).toMatchObject({
      steps: called.steps,
      text: called.text,
      items: await sessionOf(called).getItems(),
    });
    expect([check.mock.calls.length, pause.mock.calls.length > 1]).toEqual([1, suspendAfterSeconds === 0]);
  });

  test('a finished call of an agent is not repeated beside one that needs an approval', async () => {
    const clerk = shop(world, [], {
      name: 'clerk',
      model: script(undefined, [['', REFUND], ['refund done']]),
    }).agent;
    const ends = vi.fn();
    clerk.on('agent_end', ends);
    const tools = [clerk.asTool({}), tool(world, 'pay', { before: ask })];
    const turn: Turn = ['All.', ['clerk', { input: 'next' }], ['clerk', { input: 'first' }], PAY];
    await serve(world, shop(world, [turn, DONE], { tools }), ['first']);
    expect([namesOf(world), ends.mock.calls.length]).toEqual([['model', 'pay', 'refund', 'model'], 2]);
    for (const text of ['Hello again.', 'refund done']) expect(lastRequest(world)).toContain(text);
  });

  test('a stop while a tool waits keeps the turn', async () => {
    const tools = [tool(world, 'pay', { before: ask }), tool(world, 'slow', { before: outlastQuestion })];
    await serve(
      world,
      shop(
        world,
        [
          ['One.', LOOK],
          ['Two.', PAY, ['slow', {}]],
        ],
        { tools },
      ),
      MESSAGES,
      false,
    );
    expect(world.results).toEqual(['stopped', 'Hello again.']);
    for (const text of ['first', 'One.', 'look done', 'Two.', 'slow done'])
      expect(lastRequest(world).split(`"${text}"`)).toHaveLength(2);
  });

  test('the timeout of a tool counts its work, but not its question', async () => {
    const before = () => ask('hang').then(() => new Promise(() => undefined));
    const tools = [
      tool(world, 'pay', { before: ask, timeoutMs: TIMEOUT_MS }),
      tool(world, 'hang', { before, timeoutMs: 50 }),
      tool(world, 'stall', { before, timeoutMs: 50, timeoutErrorFunction: () => 'stalled' }),
    ];
    world.beforeAnswer = () => setTimeout(world.questions.length === 0 ? TIMEOUT_MS * 1.2 : 0);
    await serve(world, shop(world, [['All.', PAY, ['hang', {}], ['stall', {}]], DONE], { tools }), ['first']);
    for (const text of ['pay done', "Tool 'hang' timed out after 50ms.", 'stalled'])
      expect(lastRequest(world)).toContain(text);
  });

  test('allSettled gets the results of children', async () => {
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    void world.runs.serve(() => Promise.resolve(42), { agent: 'shop', signal: stop.signal });
    const result = async () => {
      const calls = ['north', 'south'].map((name) => currentRun()!.call(name, null, { agent: 'shop' }));
      return (await Promise.allSettled(calls)).map(({ status }) => status).join();
    };
    await serve(world, shop(world, [['Paying.', PAY], DONE], { tools: [tool(world, 'pay', { result })] }), [
      'first',
    ]);
    expect(lastRequest(world)).toContain('fulfilled,fulfilled');
  });

  test('an agent inside a tool orders once, although its calls get new ids', async () => {
    const order = vi.fn();
    const before = () =>
      currentRun()!
        .once(`order/${randomUUID()}`, order)
        .then(() => ask());
    const model = script(undefined, [['', PAY], ['ordered']]);
    const { agent } = shop(world, [], { name: 'clerk', model, tools: [tool(world, 'pay', { before })] });
    await serve(
      world,
      shop(world, [['Asking.', ['clerk', { input: 'first' }]], DONE], { tools: [agent.asTool({})] }),
      ['first'],
    );
    expect(world.results[0]).toMatch(suspendAfterSeconds > 0 ? DONE[0] : /once "order.*once "order/);
    expect(order).toHaveBeenCalledOnce();
  });
});

test('one agent and one session serve the tenants of a pool, each in its own namespace', async () => {
  const prefix = `${randomUUID()}/`;
  const stop = new AbortController();
  onTestFinished(() => stop.abort());
  const sessionOf = (name: string, sessionId: string) =>
    new AgentStateSession(client, { namespace: prefix + name, sessionId });
  const notes = sessionOf('*', 'notes');
  // Like p-queue, it calls each job in the async context of an earlier one.
  let inQueue: ReturnType<typeof AsyncLocalStorage.snapshot> | undefined;
  void client.runs(`${prefix}*`).serve(
    {
      chat: runAgent(new sdk.Agent({ name: 'shop', model: script(undefined, [DONE]) }), client),
      notes: (run) => {
        inQueue ??= AsyncLocalStorage.snapshot();
        return inQueue(() => notes.forRun(run).addItems([sdk.user(run.namespace)]));
      },
      fixed: () => sessionOf('a', 'notes').getItems(),
    },
    { concurrency: 4, signal: stop.signal, onError: () => undefined },
  );
  const finish = async (name: string, agent: string, input = '') => {
    const runs = client.runs(prefix + name);
    return runs.wait((await runs.send('chat', input, { agent })).id);
  };
  await Promise.all([
    finish('a', 'chat', 'first'),
    finish('b', 'chat', 'second'),
    finish('a', 'notes'),
    finish('b', 'notes'),
  ]);
  for (const [name, content] of [
    ['a', 'first'],
    ['b', 'second'],
  ] as const) {
    expect(await sessionOf(name, 'chat').getItems()).toMatchObject([{ content }, { role: 'assistant' }]);
    expect(await sessionOf(name, 'notes').getItems()).toEqual([sdk.user(prefix + name)]);
  }
  expect(await finish('b', 'fixed')).toMatchObject({ status: 'failed', attempts: 1 });
  await expect(notes.getItems()).rejects.toThrow('forRun(run)');
});

describe('a successor continues after the approval and the payment', () => {
  const isFirst = () => currentRun()!.id === currentRun()!.firstId;
  const hasPaid = (world: World) => world.steps.some(([name]) => name === 'refund');

  /** Calls `disturb` in the middle of the response after the payment. */
  function disturbed(world: World, disturb: () => unknown): Shape {
    const model = script(world, APPROVAL);
    async function* getStreamedResponse(request: sdk.ModelRequest) {
      for await (const event of model.getStreamedResponse(request)) {
        yield event;
        if (isFirst() && hasPaid(world)) await disturb();
      }
    }
    return shop(world, [], { model: { ...model, getStreamedResponse } });
  }

  /** Approves the questions of all runs, and retries the first run. `threadOf` returns the agent's thread. */
  async function expectPaidOnce(
    world: World,
    handlers: Map<string | null, RunHandler>,
    threadOf = () => 'chat',
  ) {
    const { runs, namespace } = world;
    const stop = new AbortController();
    onTestFinished(() => stop.abort());
    void runs.serve(handlers, {
      concurrency: 2,
      retryDelayMs: 1,
      signal: stop.signal,
      onError: () => undefined,
    });
    const finish = async ({ id }: Run): Promise<Run> => {
      for (; ; await setTimeout(10)) {
        for (const one of await runs.list({ status: 'waiting' }))
          for (const question of one.questions)
            await runs.answer(one.id, question.id, world.answer(question.data as Question));
        const run = await runs.get(id);
        if (run.status === 'done' || run.status === 'failed') return run;
      }
    };
    const failed = await finish(await runs.send('chat', 'first'));
    expect(failed.status).toBe('failed');
    expect(await finish(await runs.retry(failed.id))).toMatchObject({ status: 'done', output: DONE[0] });
    expect([world.questions.length, world.steps.filter(([name]) => name === 'refund').length]).toEqual([
      1, 1,
    ]);
    const items = await new AgentStateSession(client, { namespace, sessionId: threadOf() }).getItems();
    const step = ['assistant', 'function_call', 'function_call_result'];
    expect(items.map((item) => ('role' in item ? item.role : item.type))).toEqual([
      'user',
      ...step,
      ...step,
      'assistant',
    ]);
  }

  test('after an outage of the provider', () => {
    const world = new World();
    const { agent } = disturbed(world, () => Promise.reject(new Error('the provider is down')));
    return expectPaidOnce(world, new Map([[null, runAgent(agent, client)]]));
  });

  test('after a guardrail', () => {
    const world = new World();
    const execute = () => Promise.resolve({ tripwireTriggered: isFirst(), outputInfo: null });
    const { agent } = shop(world, APPROVAL, { outputGuardrails: [{ name: 'out', execute }] });
    return expectPaidOnce(world, new Map([[null, runAgent(agent, client)]]));
  });

  test('after the failure of the child of a tool', () => {
    const world = new World();
    const before = () => currentRun()!.call('check', null, { agent: 'child' });
    const tools = [tool(world, 'check', { before, errorFunction: null })];
    const { agent } = shop(world, [['Paying.', REFUND], ['Checking.', ['check', {}]], DONE], { tools });
    const child = () => (isFirst() ? Promise.reject(new RunFailed('down')) : Promise.resolve());
    return expectPaidOnce(
      world,
      new Map([
        [null, runAgent(agent, client)],
        ['child', child],
      ]),
    );
  });

  test('in a child that the failure of its parent has stopped', () => {
    const world = new World();
    let thread: string | undefined;
    const { agent } = disturbed(world, () => {
      thread = currentRun()!.thread;
      return new Promise(() => undefined);
    });
    const parent: RunHandler = async ({ call, hold }) => {
      const child = call('child', 'first', { agent: 'child' });
      if (!isFirst()) return child;
      await hold(() => until(() => thread !== undefined));
      throw new RunFailed('down');
    };
    return expectPaidOnce(
      world,
      new Map([
        [null, parent],
        ['child', runAgent(agent, client)],
      ]),
      () => thread!,
    );
  });
});
