// Graphs of the kinds that LangGraph documents. Each reports its effects and its requests to a `World`.
import type { CallbackManagerForLLMRun } from '@langchain/core/callbacks/manager';
import { BaseChatModel } from '@langchain/core/language_models/chat_models';
import { AIMessage, AIMessageChunk, BaseMessage, HumanMessage } from '@langchain/core/messages';
import { ChatGenerationChunk, type ChatResult } from '@langchain/core/outputs';
import { tool } from '@langchain/core/tools';
import {
  Annotation,
  type BaseCheckpointSaver,
  Command,
  entrypoint,
  getPreviousState,
  interrupt,
  MessagesAnnotation,
  Send,
  START,
  StateGraph,
  task,
} from '@langchain/langgraph';
import { ToolNode, toolsCondition } from '@langchain/langgraph/prebuilt';
import { createDeepAgent } from 'deepagents';
import { createAgent, humanInTheLoopMiddleware } from 'langchain';
import { z } from 'zod';
import { chain, type Node, subgraph } from './serving.js';

export type Described = [type: string, text: string, calls: unknown[]];

/** Omits the ids of messages, which are random. */
export function described(value: unknown): unknown {
  if (BaseMessage.isInstance(value))
    return [value.type, value.text, (value as AIMessage).tool_calls?.map(({ id }) => id) ?? []];
  if (Array.isArray(value)) return value.map(described);
  if (typeof value !== 'object' || value === null) return value;
  return Object.fromEntries(Object.entries(value).map(([key, one]) => [key, described(one)]));
}

const topicOf = (messages: BaseMessage[]): string => messages.findLast(({ type }) => type === 'human')!.text;

export class World {
  /** Runs during each effect and each model call. */
  disturb = (): unknown => undefined;
  effects: string[] = [];
  requests: [string, Described[]][] = [];
  /** Those of the responses that were complete. */
  readonly tokens: string[] = [];

  async do(effect: string): Promise<string> {
    this.effects.push(effect);
    await this.disturb();
    return effect;
  }

  says(name: string): Node {
    return async ({ messages }) => ({ messages: [await new Model(this, name).invoke(messages)] });
  }

  tool(name: string) {
    const schema = z.object({ item: z.string() });
    return tool(({ item }) => this.do(`${name} ${item}`), { name, description: name, schema });
  }
}

/** Responds to a user's message with its tool calls, and otherwise with a text. */
class Model extends BaseChatModel {
  constructor(
    private readonly world: World,
    private readonly role: string,
    private readonly calls: string[] = [],
  ) {
    super({});
  }

  _llmType(): string {
    return 'scripted';
  }

  override bindTools(): this {
    return this;
  }

  async _generate(messages: BaseMessage[]): Promise<ChatResult> {
    let all: ChatGenerationChunk | undefined;
    for await (const chunk of this._streamResponseChunks(messages, {})) all = all?.concat(chunk) ?? chunk;
    return { generations: [all!] };
  }

  override async *_streamResponseChunks(messages: BaseMessage[], _: object, run?: CallbackManagerForLLMRun) {
    const { world, role } = this;
    const request: World['requests'][0] = [role, described(messages) as Described[]];
    const breaks = role === 'flaky' && !JSON.stringify(world.requests).includes(JSON.stringify(request));
    world.requests.push(request);
    const topic = topicOf(messages);
    const tokens = [role, 'on', topic].map((word) => `${word} `);
    for (const text of tokens) {
      yield new ChatGenerationChunk({ text, message: new AIMessageChunk(text) });
      await run?.handleLLMNewToken(text);
      if (breaks) throw new Error('scripted');
    }
    await world.disturb();
    const tool_call_chunks = (messages.at(-1)?.type === 'human' ? this.calls : []).map((name, index) => {
      const args = name === 'task' ? { description: topic, subagent_type: 'clerk' } : { item: topic };
      return { name, args: JSON.stringify(args), id: `${name}-${topic}`, index };
    });
    yield new ChatGenerationChunk({
      text: '',
      message: new AIMessageChunk({ content: '', tool_call_chunks }),
    });
    world.tokens.push(...tokens);
  }
}

const approval =
  (world: World): Node =>
  async ({ messages }) => {
    const answers = [interrupt(`pay ${topicOf(messages)}?`), interrupt('sure?')];
    return { messages: [new AIMessage(await world.do(`paid ${answers.join()}`))] };
  };

export const SHAPES: Record<string, (world: World, checkpointer: BaseCheckpointSaver) => unknown> = {
  line: (world, checkpointer) =>
    chain(world.says('first'), approval(world), world.says('last')).compile({ checkpointer }),

  toolLoop: (world, checkpointer) =>
    chain(async ({ messages }) => ({
      messages: [await new Model(world, 'agent', ['look']).invoke(messages)],
    }))
      .addNode('tools', new ToolNode([world.tool('look')]))
      .addConditionalEdges('node0', toolsCondition)
      .addEdge('tools', 'node0')
      .compile({ checkpointer }),

  parallelBranches: (world, checkpointer) =>
    chain(world.says('left'))
      .addNode({ right: approval(world), join: world.says('join') })
      .addEdge(START, 'right')
      .addEdge(['node0', 'right'], 'join')
      .compile({ checkpointer }),

  sends: (world, checkpointer) =>
    new StateGraph(MessagesAnnotation)
      .addNode('map', async ({ item }: { item: string }) => ({
        messages: [new AIMessage(await world.do(item))],
      }))
      .addNode('reduce', world.says('reduce'))
      .addConditionalEdges(START, ({ messages }) =>
        [0, 1, 2].map((at) => new Send('map', { item: `${topicOf(messages)} ${at}` })),
      )
      .addEdge('map', 'reduce')
      .compile({ checkpointer }),

  commands(world, checkpointer) {
    const goes = (goto: string, graph?: string) =>
      (async () => {
        const update = { messages: [new AIMessage(await world.do(`to ${goto}`))] };
        return new Command({ goto, update, ...(graph && { graph }) });
      }) as unknown as Node;
    const triage = subgraph(chain(world.says('triage'), goes('expert', Command.PARENT)));
    return new StateGraph(MessagesAnnotation)
      .addNode('route', goes('triage'), { ends: ['triage'] })
      .addNode('triage', triage, { ends: ['expert'] })
      .addNode('expert', world.says('expert'))
      .addEdge(START, 'route')
      .compile({ checkpointer });
  },

  nestedSubgraphs(world, checkpointer) {
    const outer = chain(world.says('outer'), subgraph(chain(world.says('inner'), approval(world))));
    return chain(subgraph(outer), world.says('last')).compile({ checkpointer });
  },

  statelessSubgraph: (world, checkpointer) =>
    chain(subgraph(chain(world.says('one'), world.says('two')), false), world.says('last')).compile({
      checkpointer,
    }),

  subgraphWithMemory(world, checkpointer) {
    const inner = chain(world.says('one'), world.says('two')).compile({ checkpointer: true });
    const consult: Node = async ({ messages }) => ({
      messages: (await inner.invoke({ messages: [topicOf(messages)] })).messages.slice(-1),
    });
    return chain(world.says('first'), consult).compile({ checkpointer });
  },

  functional(world, checkpointer) {
    const draft = task(
      'draft',
      async (topic: string) => (await new Model(world, 'draft').invoke(topic)).text,
    );
    const pay = task('pay', (topic: string) =>
      world.do(`paid ${topic} ${interrupt<string, string>('pay?')}`),
    );
    return entrypoint(
      { name: 'workflow', checkpointer },
      async ({ messages: [topic] }: { messages: [string] }) => {
        const value = { texts: [await draft(topic), await pay(topic)] };
        return entrypoint.final({ value, save: [getPreviousState(), topic] });
      },
    );
  },

  schemas(world, checkpointer) {
    const [input, output] = [
      Annotation.Root({ messages: Annotation<string[]> }),
      Annotation.Root({ answer: Annotation<string> }),
    ];
    const stateSchema = Annotation.Root({ ...input.spec, ...output.spec, secret: Annotation<string> });
    return new StateGraph({ stateSchema, input, output })
      .addNode('hide', async ({ messages }) => ({ secret: await world.do(messages.join()) }))
      .addNode('show', ({ secret }) => ({ answer: secret.toUpperCase() }))
      .addEdge(START, 'hide')
      .addEdge('hide', 'show')
      .compile({ checkpointer });
  },

  noReducer: (world, checkpointer) =>
    new StateGraph(
      Annotation.Root({ messages: Annotation<unknown[]>, history: Annotation<BaseMessage[] | undefined> }),
    )
      .addNode('reply', async ({ messages, history = [] }) => {
        const asked = [...history, new HumanMessage(String(messages.at(-1)))];
        const all = [...asked, await new Model(world, 'reply').invoke(asked)];
        return { messages: all, history: all };
      })
      .addEdge(START, 'reply')
      .compile({ checkpointer }),

  retryPolicy: (world, checkpointer) =>
    chain(world.says('first'))
      .addNode('flaky', world.says('flaky'), {
        retryPolicy: { initialInterval: 1, jitter: false, logWarning: false },
      })
      .addEdge('node0', 'flaky')
      .compile({ checkpointer }),

  breakpointBefore: (world, checkpointer) =>
    chain(world.says('first'), world.says('never')).compile({ checkpointer, interruptBefore: ['node1'] }),

  breakpointAfter: (world, checkpointer) =>
    chain(world.says('first'), world.says('never')).compile({ checkpointer, interruptAfter: ['node0'] }),

  agentWithApproval: (world, checkpointer) =>
    createAgent({
      model: new Model(world, 'agent', ['look', 'pay']),
      tools: [world.tool('look'), world.tool('pay')],
      middleware: [humanInTheLoopMiddleware({ interruptOn: { pay: true } })],
      checkpointer,
    }),

  deepAgent(world, checkpointer) {
    const clerk = { name: 'clerk', description: 'Pays.', systemPrompt: 'Pay.', interruptOn: { pay: true } };
    const subagents = [{ ...clerk, model: new Model(world, 'clerk', ['pay']), tools: [world.tool('pay')] }];
    return createDeepAgent({ model: new Model(world, 'lead', ['task']), subagents, checkpointer });
  },
};
