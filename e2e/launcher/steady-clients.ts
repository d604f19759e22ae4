import { Client, type Namespace } from '../../sdks/typescript/client/src';
import { until } from '../../tools/launcher/until';
import { Client as PlainClient } from './client';
import type { Cluster } from './cluster';
import { Pace } from './pace';

export interface SteadyClientsOptions {
  readonly ns: string;
  readonly clients?: number;
  /** Called for each request, so that a test can change the token. */
  readonly token?: () => string;
}

interface Value {
  readonly value: number;
}

const KEYS_PER_CLIENT = 10;

/**
 * Applications that use the SDK with default settings. Each writes consecutive values to its own keys and reads them
 * back while nodes are restarted. Errors that the SDK retries are counted. A request fails only when the SDK stops
 * retrying.
 */
export class SteadyClients {
  readonly pace = new Pace();
  /** The last acknowledged value of each key. */
  private readonly acknowledged = new Map<string, number>();
  private readonly errors = new Map<string, number>();
  private readonly wrong: string[] = [];
  private readonly running: Promise<unknown>;
  private stopping = false;
  private writeCount = 0;
  private attemptsMax = 0;

  constructor(
    private readonly cluster: Cluster,
    private readonly options: SteadyClientsOptions,
  ) {
    const clients = Array.from({ length: options.clients ?? 8 }, (_, client) => this.run(client));
    this.running = Promise.all(clients);
    cluster.atEnd(() => (this.stopping = true));
  }

  async furtherWrites(count: number): Promise<void> {
    const target = this.writeCount + count;
    await this.pace.atFullSpeed(() =>
      until(`${count} more writes`, () => this.writeCount >= target || this.wrong.length > 0),
    );
  }

  /** Errors before a retry, for example `503 draining` or `ECONNREFUSED`, with their number. */
  get errorsBeforeRetries(): ReadonlyMap<string, number> {
    return this.errors;
  }

  get summary(): string {
    const errors = [...this.errors].map(([error, count]) => `${count} × ${error}`).join(', ');
    return (
      `${this.writeCount} writes and as many reads; before retries: ${errors || 'no error'}; ` +
      `at most ${this.attemptsMax} attempts`
    );
  }

  /** Stops the clients. Returns all failed requests and every acknowledged write that is missing. */
  async check(): Promise<readonly string[]> {
    this.stopping = true;
    await this.running;
    const wrong = [...this.wrong];
    for (const node of this.cluster.nodes) {
      const client = new PlainClient(node.url, this.options.ns, this.options.token?.());
      for (const [key, value] of this.acknowledged) {
        const { status, body } = await client.get(key);
        const found = status === 200 ? (body.body as Value).value : status;
        if (found !== value) wrong.push(`${key} at ${node.name}: ${found}, acknowledged ${value}`);
      }
    }
    return wrong;
  }

  private async run(client: number): Promise<void> {
    let attempts = 0;
    const counting: typeof fetch = async (input, init) => {
      this.attemptsMax = Math.max(this.attemptsMax, ++attempts);
      try {
        const response = await fetch(input, init);
        if (!response.ok) this.recordError(await problem(response.clone()));
        return response;
      } catch (error) {
        this.recordError(networkError(error));
        throw error;
      }
    };
    const objects = this.sdk(client, counting);
    for (let value = 1; !this.stopping; value++) {
      const key = `client-${client}-${value % KEYS_PER_CLIENT}`;
      try {
        attempts = 0;
        await objects.put({ id: key, body: { value } });
        this.acknowledged.set(key, value);
        this.writeCount++;
        attempts = 0;
        const found = (await objects.get(key)).body.value;
        if (found !== value) this.wrong.push(`${key}: read ${found}, acknowledged ${value}`);
      } catch (error) {
        this.wrong.push(`${key}=${value} failed after ${attempts} attempts: ${String(error)}`);
        return;
      }
      await this.pace.turn();
    }
  }

  /** Creates an SDK client with a rotated list of nodes, so that each node is preferred by some client. */
  private sdk(client: number, counting: typeof fetch): Namespace<Value> {
    const urls = this.cluster.nodes.map(({ url }) => url);
    const first = client % urls.length;
    return new Client({
      endpoints: [...urls.slice(first), ...urls.slice(0, first)],
      token: this.options.token === undefined ? null : () => this.options.token?.() ?? '',
      fetch: counting,
    }).namespace<Value>(this.options.ns);
  }

  private recordError(error: string): void {
    this.errors.set(error, (this.errors.get(error) ?? 0) + 1);
  }
}

async function problem(response: Response): Promise<string> {
  const { code } = (await response.json().catch(() => ({}))) as { readonly code?: string };
  return `${response.status} ${code ?? ''}`.trim();
}

function networkError(error: unknown): string {
  const { cause } = error as { cause?: { code?: string } };
  return cause?.code ?? String(error);
}
