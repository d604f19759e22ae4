import path from 'node:path';
import { Client, StreamableHTTPClientTransport, type Transport } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';

const PROGRAM = path.join(__dirname, '../../bin/agentstate');
const OPEN: Client[] = [];

afterEach(() => Promise.all(OPEN.splice(0).map((client) => client.close())));

export interface McpOptions {
  readonly transport?: 'stdio' | 'http';
  /** Year of the protocol version. The versions of 2025 have sessions. */
  readonly protocol?: 2025 | 2026;
  readonly ns?: string;
  readonly token?: string;
  readonly maxTokens?: number;
  readonly fetch?: typeof fetch;
  /** Further variables of a stdio server. */
  readonly environment?: Readonly<Record<string, string>>;
}

/** Both transports with both kinds of protocol. */
export const MCP_VARIANTS = (['stdio', 'http'] as const).flatMap((transport) =>
  ([2025, 2026] as const).map((protocol) => ({ transport, protocol })),
);

export interface Entity {
  readonly name: string;
  readonly entityType: string;
  readonly observations: readonly string[];
}

export interface Graph {
  readonly entities: readonly Entity[];
  readonly relations: readonly object[];
}

export const entity = (name: string, ...observations: string[]): Entity => ({
  name,
  entityType: 'thing',
  observations,
});

type Arguments = Record<string, unknown>;

/** The official MCP client. It is closed after each test. */
export class McpClient {
  /** The URIs of all notifications so far. */
  readonly updated: string[] = [];
  /** The largest text of a result so far. */
  largestBytes = 0;

  private constructor(
    readonly official: Client,
    private readonly protocol: number,
  ) {
    OPEN.push(official);
    official.setNotificationHandler(
      'notifications/resources/updated',
      ({ params }) => void this.updated.push(params.uri),
    );
  }

  static connect(
    url: string,
    { transport, protocol, ns, token, maxTokens, fetch, environment }: McpOptions,
  ): Promise<McpClient> {
    if (transport === 'stdio') {
      const args = [
        'mcp',
        '--endpoint',
        url,
        '--ns',
        ns ?? '',
        ...(maxTokens ? ['--max-tokens', `${maxTokens}`] : []),
      ];
      const env = { AGENTSTATE_TOKEN: token ?? '', ...environment };
      return McpClient.over(new StdioClientTransport({ command: PROGRAM, args, env }), protocol);
    }
    const address = new URL('/mcp', url);
    if (ns) address.searchParams.set('ns', ns);
    if (maxTokens) address.searchParams.set('max_tokens', `${maxTokens}`);
    const requestInit = token ? { headers: { authorization: `Bearer ${token}` } } : {};
    return McpClient.over(new StreamableHTTPClientTransport(address, { requestInit, fetch }), protocol);
  }

  static async over(transport: Transport, protocol = 2025): Promise<McpClient> {
    const mode = protocol === 2025 ? 'legacy' : { pin: '2026-07-28' };
    const client = new McpClient(
      new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode } }),
      protocol,
    );
    await client.official.connect(transport);
    return client;
  }

  /** Returns the structured result of a tool, or throws its error. */
  async call<Result = Arguments>(name: string, args: Arguments = {}): Promise<Result> {
    const { content, isError, structuredContent } = await this.official.callTool(
      { name, arguments: args },
      { timeout: 200_000 },
    );
    const { text } = content[0] as { readonly text: string };
    this.largestBytes = Math.max(this.largestBytes, Buffer.byteLength(text));
    if (isError) throw new Error(text);
    return structuredContent as Result;
  }

  async pages<Page>(name: string, args: Arguments = {}): Promise<Page[]> {
    const page = await this.call<Page & { readonly next_cursor?: string }>(name, args);
    const { next_cursor: cursor } = page;
    return cursor === undefined ? [page] : [page, ...(await this.pages<Page>(name, { ...args, cursor }))];
  }

  /** Resolves with a function that ends the subscription. */
  async subscribe(uri: string): Promise<() => Promise<unknown>> {
    if (this.protocol === 2025) {
      await this.official.subscribeResource({ uri });
      return () => this.official.unsubscribeResource({ uri });
    }
    const subscription = await this.official.listen({ resourceSubscriptions: [uri] });
    return () => subscription.close();
  }
}
