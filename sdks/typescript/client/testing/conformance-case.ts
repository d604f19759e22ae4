import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { parse } from 'yaml';
import type { Client, ClientOptions, Lease, Stream, StreamReader, WorkResult } from '../src/index.js';
import type { Script } from './scripted-server.js';

const FOLDER = path.join(__dirname, '../../../conformance');
const NAMESPACE = 'agent://demo';

type Values = Readonly<Record<string, unknown>>;

/** One call of a case, with its arguments and the expected result or error. */
export interface Call extends Values {
  readonly call: string;
  readonly result?: unknown;
  readonly error?: Values;
  /** With `together`: the calls to start at the same moment. */
  readonly calls?: readonly Call[];
}

/** A case of sdks/conformance, which every SDK must pass. */
export interface ConformanceCase extends Script {
  readonly name: string;
  readonly client?: Values;
  readonly calls: readonly Call[];
  readonly flood_limit_bytes?: number;
  readonly table?: readonly [columns: readonly string[], ...rows: (readonly unknown[])[]];
}

export function conformanceCases(): readonly (readonly [file: string, cases: readonly ConformanceCase[]])[] {
  return readdirSync(FOLDER)
    .filter((file) => /\.yaml$/.test(file))
    .map((file) => {
      const text = readFileSync(path.join(FOLDER, file), 'utf8');
      const cases = parse(text, { version: '1.1' }) as readonly ConformanceCase[];
      return [file, cases.flatMap(rowCases)] as const;
    });
}

/** Returns a case for each row of its table, with the row's values in place of the column names in braces. */
function rowCases({ table, ...one }: ConformanceCase): readonly ConformanceCase[] {
  if (table === undefined) return [one];
  const [columns, ...rows] = table;
  return rows.map((row) => {
    const text = columns.reduce(
      (text, name, at) =>
        text.replaceAll(`"{${name}}"`, JSON.stringify(row[at])).replaceAll(`{${name}}`, String(row[at])),
      JSON.stringify(one),
    );
    return JSON.parse(text) as ConformanceCase;
  });
}

/** Creates the client of a case, with short retry delays to keep the tests fast. */
export function clientOf(
  Class: typeof Client,
  { client = {} }: ConformanceCase,
  urls: readonly string[],
): Client {
  const { max_retries: maxRetries, regions, token_failures: tokenFailures, ...rest } = client;
  let tokens = 0;
  const token = (): string => {
    if ((tokenFailures as readonly number[]).includes(++tokens)) throw new Error('no identity provider');
    return 'token';
  };
  return new Class({
    token: tokenFailures === undefined ? null : token,
    ...(camelCased(rest) as ClientOptions),
    endpoints: urls.map((url, at) => {
      const region = (regions as readonly string[] | undefined)?.[at];
      return region === undefined ? url : { url, region };
    }),
    retry: {
      baseDelayMs: 2,
      maxDelayMs: 20,
      ...(maxRetries !== undefined && { maxRetries: maxRetries as number }),
    },
  });
}

/** The outcome of a call. A watch can have both events and an error. */
export interface Outcome {
  readonly result?: unknown;
  readonly error?: unknown;
}

/** Translates the calls of a case into calls of this client. */
export class Caller {
  private readonly leases = new Map<string, Lease>();
  private readonly streams = new Map<string, Stream>();
  private reader: StreamReader | undefined;

  constructor(private readonly client: Client) {}

  async execute(call: Call): Promise<Outcome> {
    if (call.call === 'watch') return this.loop(call, this.client.watch(NAMESPACE, this.options(call)));
    if (call.call === 'stream_read') return this.readStream(call);
    try {
      return { result: await this.result(call) };
    } catch (error) {
      return { error };
    }
  }

  private result(call: Call): Promise<unknown> {
    const { client } = this;
    const { ns = NAMESPACE, id } = call as Values as { ns?: string; id: string };
    const options = this.options(call);
    switch (call.call) {
      case 'put':
        return client.put(ns, call['object'] as object, options);
      case 'get':
        return client.get(ns, id, options);
      case 'at':
        return client.at(ns, call['moment'] as number, id);
      case 'patch':
        return client.patch(ns, id, call['patch'] as object, options);
      case 'delete':
        return client.delete(ns, id, options);
      case 'list':
        return client.list(ns, options).all();
      case 'query':
        return client.query(ns, call['query'] as object, options).all();
      case 'history':
        return client.history(ns, id, options).all();
      case 'get_many':
        return client.getMany(ns, call['ids'] as [], options);
      case 'count':
        return client.count(ns, call['filter'] as object, options);
      case 'prefixes':
        return client.prefixes(ns, options).all();
      case 'delete_matching':
        return client.deleteMatching(ns, call['filter'] as object, options);
      case 'erase':
        return client.erase(ns, call['filter'] as object, options);
      case 'rewind':
        return client.rewind(ns, options);
      case 'list_settings':
        return client.listSettings();
      case 'set_settings':
        return client.setSettings(ns, call['settings'] as object, options);
      case 'delete_settings':
        return client.deleteSettings(ns, options).then(() => null);
      case 'remove_namespace':
        return client.removeNamespace(ns, options);
      case 'delete_all':
        return client.deleteAll(ns, options);
      case 'namespaces':
        return client.namespaces(options).all();
      case 'batch':
        return client.batch(ns, call['operations'] as [], options);
      case 'work':
        return client.work(ns, (_, { signal }) => handled(call, signal), options);
      default:
        return call.call.startsWith('stream_') ? this.streamResult(call) : this.leaseResult(call);
    }
  }

  private async leaseResult(call: Call): Promise<unknown> {
    const key = call['key'] as string;
    switch (call.call) {
      case 'lease': {
        const lease = await this.client.lease(NAMESPACE, key, this.options(call));
        this.leases.set(key, lease);
        return lease;
      }
      case 'claim': {
        const claimed = await this.client.claim(NAMESPACE, this.options(call));
        for (const { lease } of claimed) this.leases.set(lease.key, lease);
        return claimed;
      }
      case 'lease_holder':
        return this.client.leaseHolder(NAMESPACE, key);
      case 'release':
        return (await this.heldLease(key).release()) ?? null;
      case 'lost': {
        const { signal } = this.heldLease(key);
        if (!signal.aborted) {
          await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
        }
        throw signal.reason;
      }
      default:
        throw new Error(`unknown call in a conformance case: ${call.call}`);
    }
  }

  private async streamResult(call: Call): Promise<unknown> {
    const stream = this.streamOf(call);
    const { data } = call;
    switch (call.call) {
      case 'stream_create':
        return stream.create(this.options(call));
      case 'stream_append':
        return stream.append(data);
      case 'stream_append_all':
        return stream.appendAll(data as readonly unknown[]);
      case 'stream_close':
        return stream.close(data);
      case 'stream_head':
        return snakeCased({ ...(await stream.head()) });
      case 'stream_delete':
        return stream.delete();
      case 'stream_fork':
        return stream.fork(call['to'] as string, this.options(call));
      case 'stream_offset':
        return this.reader?.offset;
      default:
        throw new Error(`unknown call in a conformance case: ${call.call}`);
    }
  }

  private async readStream(call: Call): Promise<Outcome> {
    this.reader = this.streamOf(call).read(this.options(call));
    const { result, ...outcome } = await this.loop(call, this.reader);
    const chunks = result.map((chunk) => (chunk instanceof Uint8Array ? [...chunk] : chunk));
    return { ...outcome, result: call['joined'] === true ? chunks.join('') : chunks };
  }

  /** Each stream has one object in a case. */
  private streamOf(call: Call): Stream {
    const id = (call['id'] as string | undefined) ?? 'none';
    const stream = this.streams.get(id) ?? this.client.stream(NAMESPACE, id);
    this.streams.set(id, stream);
    return stream;
  }

  private async loop(
    call: Call,
    source: AsyncIterable<unknown>,
  ): Promise<Outcome & { readonly result: readonly unknown[] }> {
    const result: unknown[] = [];
    try {
      for await (const item of source) {
        result.push(item);
        if (result.length === call['take']) break;
      }
      return { result };
    } catch (error) {
      return { result, error };
    }
  }

  private heldLease(key: string): Lease {
    const lease = this.leases.get(key);
    if (lease === undefined) throw new Error(`the case holds no lease ${key}`);
    return lease;
  }

  private options({ options = {} }: Call): object {
    const camel = camelCased(options as Values);
    return 'lease' in camel ? { ...camel, lease: this.heldLease(camel['lease'] as string) } : camel;
  }
}

/** The outcome of a handler. */
async function handled({ returns, raises, waits }: Call, signal: AbortSignal): Promise<WorkResult> {
  if (waits === true) await new Promise((resolve) => signal.addEventListener('abort', resolve));
  if (raises !== undefined) throw new Error(raises as string);
  return (returns as WorkResult | null) ?? undefined;
}

function camelCased(values: Values): Values {
  return Object.fromEntries(
    Object.entries(values).map(([name, value]) => [
      name.replace(/_(\w)/g, (_, letter: string) => letter.toUpperCase()),
      value,
    ]),
  );
}

function snakeCased(values: Values): Values {
  const names = Object.entries(values).map(([name, value]) => [
    name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`),
    value,
  ]);
  return Object.fromEntries(names) as Values;
}

/** Converts an error to the format of the cases. */
export function describeError(error: unknown): unknown {
  if (!(error instanceof Error)) return error;
  const { status, code, requestId, problem, reason, position, firstAvailable } = error as unknown as Values;
  return {
    type: error.name,
    status,
    code,
    request_id: requestId,
    problem,
    reason,
    position,
    first_available: firstAvailable,
    message: error.message,
  };
}
