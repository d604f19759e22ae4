import { readFile, writeFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import path from 'node:path';
import type * as ClientPackage from '#client';
import { NPM_INSTALL, Project, ROOT } from '../../tools/adapters/project';
import type { Scratch } from '../../tools/launcher/scratch';

export type Sdk = typeof ClientPackage;

// Frameworks are not installed in the repository, so these types describe the parts that the soak uses.
interface State {
  readonly messages?: readonly { readonly text: string }[];
}
interface ThreadConfig {
  readonly configurable: { readonly thread_id: string };
}
export interface Graph {
  invoke(input: { messages: string[] }, config: ThreadConfig): Promise<State>;
  getStateHistory(config: ThreadConfig): AsyncIterable<{ readonly values: State }>;
}
export interface Saver {
  eraseThread(threadId: string): Promise<ClientPackage.Erasure>;
}
interface GraphBuilder {
  addNode(name: string, node: (state: State) => object): this;
  addEdge(from: string, to: string): this;
  compile(options: { checkpointer: Saver }): Graph;
}

export interface Packages {
  readonly sdk: Sdk;
  readonly adapter: {
    AgentStateSaver: new (
      client: ClientPackage.Client,
      options: { namespace?: string; ttlMinutes?: number },
    ) => Saver;
  };
  readonly langgraph: {
    StateGraph: new (schema: unknown) => GraphBuilder;
    MessagesAnnotation: unknown;
    START: string;
  };
}

/** Returns a graph whose model responds with the number of messages so far. */
export function chatGraph({ langgraph }: Packages, checkpointer: Saver): Graph {
  return new langgraph.StateGraph(langgraph.MessagesAnnotation)
    .addNode('model', ({ messages = [] }) => ({ messages: [{ role: 'ai', content: `${messages.length}` }] }))
    .addEdge(langgraph.START, 'model')
    .compile({ checkpointer });
}

/** Installs the SDK, the LangGraph adapter and LangGraph into an empty project, as a user does, and loads them. */
export async function installPackages(scratch: Scratch): Promise<Packages> {
  const project = await Project.create(scratch, 'soak');
  const source = (name: string): string => path.join(ROOT, 'sdks/typescript', name);
  await project.prepare(async () => {
    const manifest = await readFile(source('langgraph/package.json'), 'utf8');
    const { devDependencies } = JSON.parse(manifest) as { devDependencies: Record<string, string> };
    const pins = ['core', 'langgraph', 'langgraph-checkpoint']
      .map((name) => `@langchain/${name}`)
      .map((name) => `${name}@${devDependencies[name]}`);
    await writeFile(project.path('package.json'), '{"private":true}');
    const packed = await project.run('npm', ['pack', '--silent', source('client'), source('langgraph')]);
    await project.run('npm', [...NPM_INSTALL, ...packed.trim().split('\n'), ...pins]);
  });
  const load = createRequire(project.path('package.json'));
  return {
    sdk: load('@agentstate/client') as Sdk,
    adapter: load('@agentstate/langgraph') as Packages['adapter'],
    langgraph: load('@langchain/langgraph') as Packages['langgraph'],
  };
}
