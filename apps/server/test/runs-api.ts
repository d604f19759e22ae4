import { SseParser } from '#testkit';
import { until } from '../../../tools/launcher/until';
import { claims, mint, type TestResponse, type TestServer } from './test-server';

export const ALL = ['GET', 'PUT', 'DELETE', 'WATCH', 'LEASE'];

export interface Claimed {
  readonly run: {
    readonly id: string;
    readonly namespace: string;
    readonly attempts: number;
    readonly error: string | null;
  };
  readonly key: string;
  readonly once_key: string;
  readonly listener?: string;
  readonly restart: boolean;
  readonly lease: { readonly key: string; readonly owner: string; readonly token: number };
  readonly events: readonly object[];
  readonly results: readonly object[];
  readonly next: string | null;
}

/** The requests of one token in one namespace. */
export class RunsApi {
  private readonly reported = new Map<string, number>();

  constructor(
    private readonly test: TestServer,
    readonly ns: string,
    private readonly token = mint(claims({ ns: '*', ops: ALL, sub: 'worker' })),
  ) {}

  as(sub: string, ops: readonly string[], ns: string | readonly string[] = '*'): RunsApi {
    return new RunsApi(this.test, this.ns, mint(claims({ ns, ops, sub })));
  }

  in(ns: string): RunsApi {
    return new RunsApi(this.test, ns, this.token);
  }

  call(
    method: string,
    path: string,
    json?: unknown,
    headers: Record<string, string> = {},
  ): Promise<TestResponse> {
    const whole = path.startsWith('/') ? path : `/v1/${this.ns}/${path}`;
    return this.test.send(method, whole, { json, headers, token: this.token });
  }

  raw(path: string, body: string, headers: Record<string, string>): Promise<TestResponse> {
    return this.test.send('POST', `/v1/${this.ns}/${path}`, { body, headers, token: this.token });
  }

  configure(settings: object): Promise<TestResponse> {
    const admin = this.as('admin', [...ALL, 'ADMIN'], ['*', 'admin://global']);
    return admin.call('PUT', `/admin/namespaces/${this.ns}`, settings);
  }

  /** Resolves when the matching objects are gone. */
  async erase(filter: object): Promise<void> {
    const { id } = (await this.call('POST', 'erase', filter)).json<{ id: number }>();
    await until(
      'the removal',
      async () => (await this.call('GET', `erasures/${id}`)).json<{ state: string }>().state !== 'removing',
    );
  }

  send(id: string, more: object = {}): Promise<TestResponse> {
    return this.call('POST', 'runs', { thread: 't', id, ...more });
  }

  async run(id: string): Promise<Record<string, unknown>> {
    return (await this.call('GET', `runs/${id}`)).json();
  }

  object(method: string, id: string, json?: unknown): Promise<TestResponse> {
    const headers: Record<string, string> =
      method === 'PATCH' ? { 'content-type': 'application/merge-patch+json' } : {};
    return this.call(method, `objects/${encodeURIComponent(`runs/${id}`)}`, json, headers);
  }

  async ids(): Promise<string[]> {
    return (await this.call('GET', 'objects')).json<{ id: string }[]>().map(({ id }) => id);
  }

  async claim(more: object = {}, listener?: string): Promise<Claimed[]> {
    const headers = listener === undefined ? {} : { 'run-listener': listener };
    const response = await this.call(
      'POST',
      'runs/claim',
      { owner: 'w', ttl: 600, limit: 9, ...more },
      headers,
    );
    return response.status === 204 ? [] : response.json<Claimed[]>();
  }

  /** Claims as a worker that supports messages and triggers. */
  async claimWakes(more: object = {}): Promise<Claimed[]> {
    const claim = { owner: 'w', ttl: 600, limit: 100, ...more };
    const response = await this.call('POST', 'runs/claim', claim, {
      'run-wakes': '1',
      'run-listener': 'ear',
    });
    return response.status === 204 ? [] : response.json<Claimed[]>();
  }

  async runs(search = ''): Promise<Record<string, unknown>[]> {
    return (await this.call('GET', `runs?limit=1000&${search}`)).json();
  }

  async start(id: string, more?: object): Promise<Claimed> {
    await this.send(id, more);
    return (await this.claim())[0]!;
  }

  /** Sends the next report of a claim. */
  async report({ run, lease: { token } }: Claimed, fields: object): Promise<Record<string, unknown>> {
    const seq = this.reported.get(`${run.id} ${token}`) ?? 0;
    const [result = {}] = (
      await this.call('POST', 'runs/reports', { reports: [{ run: run.id, token, seq, ...fields }] })
    ).json<Record<string, unknown>[]>();
    if (result['status'] === 200) this.reported.set(`${run.id} ${token}`, seq + 1);
    return result;
  }

  /** Starts a run that emits `before`, and then waits for the question `ok`. */
  async waiting(id: string, more?: object): Promise<Claimed> {
    const claimed = await this.start(id, more);
    await this.report(claimed, {
      events: output('before'),
      end: { type: 'wait', questions: [{ id: 'ok', data: 1 }] },
    });
    return claimed;
  }

  /** Starts a run for the listener `ear`. It emits `before`, and then is idle with these questions. */
  async staying(id: string, questions = ['ok'], claim: object = {}): Promise<Claimed> {
    await this.send(id);
    const [claimed] = await this.claim(claim, 'ear');
    await this.report(claimed!, { events: output('before'), ...stay(true, questions, { offset: 1 }) });
    return claimed!;
  }

  answer(id: string, value: unknown = true): Promise<TestResponse> {
    return this.call('POST', `runs/${id}/answers`, { question: 'ok', value });
  }

  /** Answers such a run, and lets it emit a text and end. */
  async finish(id: string, text: string): Promise<void> {
    await this.answer(id);
    const [claimed] = await this.claim();
    await this.report(claimed!, { events: output(text), end: { type: 'done' } });
  }

  /** Resolves at the end of the run: with the data of each output, and the type of other events. */
  async events(
    id: string,
    search = '',
    headers = {},
  ): Promise<{ status: number; shown: unknown[]; ids: string[] }> {
    const { status, text } = await this.call('GET', `runs/${id}/events${search}`, undefined, headers);
    const frames = status === 200 ? new SseParser().push(Buffer.from(text)) : [];
    const events = frames.map(({ data }) => JSON.parse(data) as { type: string; data: unknown });
    return {
      status,
      shown: events.map(({ type, data }) => (type === 'output' ? data : type)),
      ids: frames.map(({ lastEventId }) => lastEventId),
    };
  }
}

export const stay = (idle: boolean, ids: readonly string[] = [], more: object = {}): object => ({
  stay: { idle, questions: ids.map((id) => ({ id })), ...more },
});

export const output = (...values: unknown[]): object[] => values.map((data) => ({ type: 'output', data }));
