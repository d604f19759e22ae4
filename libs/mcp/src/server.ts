import { INVALID_PARAMS, ProtocolError, Server, type ServerContext } from '@modelcontextprotocol/server';
import { Call, messageOf, type Target } from './call';
import { withDeadline } from './deadline';
import { GRAPH_TOOLS } from './graph/tools';
import { MCP_LIMITS } from './limits';
import { OBJECT_TOOLS } from './object-tools';
import { listResources, OBJECT_TEMPLATE, readResource } from './resources';
import type { Turns } from './turns';

/** The version counts incompatible changes of the tools, as `/v1` does for the HTTP API. */
const IDENTITY = { name: 'agentstate', title: 'AgentState', version: '1' };
const INSTRUCTIONS =
  'Durable state that is shared with other agents. Keep facts in the knowledge graph (create_entities, ' +
  'add_observations, search_nodes). Keep tasks and other JSON documents as objects (put, get, query, search, claim).';
const BY_MEANING = ' search_nodes and search also match by meaning, so you can pass them a question.';
const TOOLS = [...GRAPH_TOOLS, ...OBJECT_TOOLS];
const DEADLINE = {
  ms: MCP_LIMITS.callSeconds * 1_000,
  message: `timeout: The call took more than ${MCP_LIMITS.callSeconds} s, and may have changed data. Read it, then retry.`,
};

/** The parts that differ between the transports. */
export interface ServerHost {
  readonly turns: Pick<Turns, 'run'>;
  /** Subscriptions of protocol versions before 2026-07-28, which belong to a session. */
  subscribe(uri: string): Promise<void>;
  unsubscribe(uri: string): Promise<void> | void;
}

/** Creates the server for one stdio connection or one HTTP request. */
export function createServer(target: Target, host: ServerHost): Server {
  const capabilities = { tools: {}, resources: { subscribe: true } };
  const instructions = INSTRUCTIONS + (target.embeddings ? BY_MEANING : '');
  const server = new Server(IDENTITY, { capabilities, instructions });
  const run = <Result>(
    { mcpReq: { signal } }: ServerContext,
    work: (call: Call) => Promise<Result>,
  ): Promise<Result> =>
    host.turns.run(
      () => withDeadline(signal, DEADLINE, (limited) => work(new Call(target, limited))),
      signal,
    );

  server.setRequestHandler('tools/list', () => ({ tools: TOOLS.map(({ listing }) => listing) }));
  server.setRequestHandler('tools/call', async ({ params }, context) => {
    const tool = TOOLS.find(({ listing }) => listing.name === params.name);
    if (!tool) throw new ProtocolError(INVALID_PARAMS, 'This tool does not exist. Use one from tools/list.');
    try {
      return await run(context, (call) => tool.run(params.arguments ?? {}, call));
    } catch (error) {
      // A model sees the error of a tool, but not an error of the protocol.
      return { isError: true, content: [{ type: 'text', text: messageOf(error) }] };
    }
  });
  server.setRequestHandler('resources/templates/list', () => ({ resourceTemplates: [OBJECT_TEMPLATE] }));
  server.setRequestHandler('resources/list', ({ params }, context) =>
    run(context, (call) => listResources(call, params?.cursor)),
  );
  server.setRequestHandler('resources/read', ({ params }, context) =>
    run(context, (call) => readResource(call, params.uri)),
  );
  for (const action of ['subscribe', 'unsubscribe'] as const) {
    server.setRequestHandler(`resources/${action}`, async ({ params }) => {
      await host[action](params.uri);
      return {};
    });
  }
  return server;
}
