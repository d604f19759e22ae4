// The errors of a tool that pays. The tests of all adapters that serve agents link to this file.
import { randomUUID } from 'node:crypto';
import { setTimeout } from 'node:timers/promises';
import {
  Client,
  currentRun,
  RetryLater,
  type Run,
  type RunEvent,
  RunFailed,
  type RunHandler,
  type ServeOptions,
  type StepRetry,
  validOutput,
} from '@agentstate/client';

export type Tools = Readonly<Record<string, () => Promise<unknown>>>;

/** An agent whose model calls all tools in parallel, and then emits `Done.` */
export interface Adapter {
  readonly input: unknown;
  readonly handlerOf: (shop: Shop, tools: Tools, retry?: StepRetry) => RunHandler;
}

export const client = new Client();
export const QUICKLY = { attempts: 3, delaySeconds: 0.01 };
const WRAPS = {
  plain: (error: Error) => error,
  wrapped: (cause: Error) => new Error('the payment has failed', { cause }),
};

export class Shop {
  readonly namespace = randomUUID();
  readonly keys: string[] = [];
  readonly reported: unknown[] = [];
  looks = 0;
  reservations = 0;
  text = '';
  private readonly errors: Error[];

  /** Each call of the payment provider throws the next error. */
  constructor(...errors: Error[]) {
    this.errors = errors;
  }

  readonly payDirectly = async (key = ''): Promise<string> => {
    this.keys.push(key);
    await currentRun()!.emit({ type: 'data-note', data: 'Paying. ' });
    const error = this.errors.shift();
    if (error) throw error;
    return 'paid';
  };

  readonly pay = (): Promise<string> => currentRun()!.once('pay', this.payDirectly);

  readonly payAfterQuestion = async (): Promise<string> => {
    await currentRun()!.once('reserve', () => ++this.reservations);
    await currentRun()!.ask('sure');
    return this.pay();
  };

  /** Finishes after the first call of the payment provider. */
  readonly look = async (): Promise<string> => {
    while (this.keys.length === 0) await setTimeout(5);
    await currentRun()!.once('look', () => ++this.looks);
    return 'found';
  };

  /** Approves all questions, and returns the run at its end. */
  async serve(adapter: Adapter, tools: Tools, options: ServeOptions = {}, retry?: StepRetry): Promise<Run> {
    const runs = client.runs(this.namespace);
    const stop = new AbortController();
    const serving = runs.serve(adapter.handlerOf(this, tools, retry), {
      version: '1',
      retryDelayMs: 1,
      maxAttempts: 3,
      onError: (error) => void this.reported.push(error),
      signal: stop.signal,
      ...options,
    });
    onTestFinished(() => (stop.abort(), serving));
    const { id } = await runs.send('chat', adapter.input);
    const events: RunEvent[] = [];
    for await (const event of runs.events(id)) {
      events.push(event);
      if (event.type === 'waiting') await runs.answer(id, event.data.id, true);
    }
    for (const { data } of validOutput(events)) {
      const chunk = data as string | { readonly data?: string; readonly delta?: string };
      this.text += typeof chunk === 'string' ? chunk : (chunk.data ?? chunk.delta ?? '');
    }
    return runs.get(id);
  }

  expectPaid({ error, status }: Run, calls: number): void {
    expect([error, status, this.keys.length, new Set(this.keys).size]).toEqual([null, 'done', calls, 1]);
    expect(this.text.trim()).toBe('Paying. Done.');
  }
}

/** The tests for every adapter. */
export function testToolErrors(adapter: Adapter): void {
  describe.each(Object.entries(WRAPS))('a %s', (_, wrap) => {
    test.each(['pay', 'payDirectly'] as const)('RetryLater repeats the tool %s', async (name) => {
      const shop = new Shop(wrap(new RetryLater(0.01)));
      const run = await shop.serve(adapter, { pay: shop[name] });
      shop.expectPaid(run, 2);
      expect(run.attempts).toBe(2);
    });

    test('RunFailed fails the run', async () => {
      const shop = new Shop(wrap(new RunFailed('the card is stolen')));
      const run = await shop.serve(adapter, { pay: shop.pay });
      expect([run.status, run.attempts]).toEqual(['failed', 1]);
      expect(run.error).toContain('the card is stolen');
    });
  });

  test('another error reaches the model', async () => {
    const shop = new Shop(new Error('declined'));
    const run = await shop.serve(adapter, { pay: shop.pay });
    expect([run.status, run.attempts, shop.keys.length]).toEqual(['done', 1, 1]);
  });

  test('a parallel tool does not make RetryLater permanent', async () => {
    const shop = new Shop(new RetryLater(0.01));
    let onPaymentEnd = (): void => undefined;
    const paymentEnd = new Promise<void>((resolve) => (onPaymentEnd = resolve));
    const tools = { pay: () => shop.pay().finally(onPaymentEnd), look: () => paymentEnd.then(shop.look) };
    shop.expectPaid(await shop.serve(adapter, tools), 2);
  });

  test('a replayed RunFailed fails the run', async () => {
    const shop = new Shop(new RunFailed('the card is stolen'));
    const pay = (): Promise<string> =>
      shop.pay().catch(async (error: Error) => {
        await currentRun()!.ask('seen', null, { suspend: true });
        throw error;
      });
    const run = await shop.serve(adapter, { pay });
    expect([run.status, shop.keys.length]).toEqual(['failed', 1]);
    expect(run.error).toContain('the card is stolen');
  });

  describe.each([60, 0])('with suspendAfterSeconds %i', (suspendAfterSeconds) => {
    test('a version allows a wait and a failed attempt', async () => {
      const shop = new Shop(new RetryLater(0.01));
      shop.expectPaid(await shop.serve(adapter, { pay: shop.payAfterQuestion }, { suspendAfterSeconds }), 2);
      expect(shop.reservations).toBe(1);
    });

    test('the policy of the worker repeats only the effect', async () => {
      const shop = new Shop(new Error('down'), new RetryLater(0.3));
      const options = { suspendAfterSeconds, retry: QUICKLY, maxAttempts: 1 };
      shop.expectPaid(await shop.serve(adapter, { pay: shop.payAfterQuestion }, options), 3);
      expect(shop.reported).toHaveLength(2);
    });
  });
}

/** The further tests for an adapter with the option `retry`. */
export function testToolRetries(adapter: Adapter): void {
  describe.each([60, 0])('with suspendAfterSeconds %i, a policy', (suspendAfterSeconds) => {
    test.each(['pay', 'payDirectly'] as const)('repeats the tool %s', async (name) => {
      const shop = new Shop(new Error('down'), new RetryLater(0.3));
      const options = { suspendAfterSeconds, maxAttempts: 1 };
      shop.expectPaid(await shop.serve(adapter, { pay: shop[name], look: shop.look }, options, QUICKLY), 3);
      expect(shop.looks).toBe(1);
    });

    test('passes its last error to the model', async () => {
      const shop = new Shop(...Array.from({ length: 9 }, () => new Error('down')));
      const run = await shop.serve(adapter, { pay: shop.pay }, { suspendAfterSeconds }, QUICKLY);
      expect([run.error, run.status, shop.keys.length]).toEqual([null, 'done', 3]);
    });

    test('fails the run after its last RetryLater', async () => {
      const shop = new Shop(...Array.from({ length: 9 }, () => new RetryLater(0.01)));
      const run = await shop.serve(adapter, { pay: shop.pay }, { suspendAfterSeconds }, QUICKLY);
      expect([run.status, shop.keys.length]).toEqual(['failed', 3]);
    });
  });
}
