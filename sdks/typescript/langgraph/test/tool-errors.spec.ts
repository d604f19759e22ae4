// Goal: `RetryLater` and `RunFailed` of tools reach the worker. Method: a payment provider fails.
import { AgentStateSaver, runGraph } from '@agentstate/langgraph';
import { BaseChatModel } from '@langchain/core/language_models/chat_models';
import { AIMessage, type BaseMessage } from '@langchain/core/messages';
import { tool } from '@langchain/core/tools';
import { ToolNode } from '@langchain/langgraph/prebuilt';
import { createAgent, toolErrorMiddleware } from 'langchain';
import { z } from 'zod';
import { type Builder, chain, HELLO, type Node, says } from './serving.js';
import { type Adapter, client, testToolErrors, type Tools } from './shop.js';

const toolsOf = (tools: Tools) =>
  Object.entries(tools).map(([name, call]) => tool(() => call(), { name, schema: z.object({}) }));
const callsOf = (tools: Tools) => Object.keys(tools).map((name) => ({ name, args: {}, id: name }));

function builderOf(tools: Tools, last: Node = says('Done.')): Builder {
  const decide: Node = () => ({ messages: [new AIMessage({ content: '', tool_calls: callsOf(tools) })] });
  return chain(decide, new ToolNode(toolsOf(tools)) as unknown as Node, last);
}

const adapterOf = (create: (tools: Tools) => Builder): Adapter => ({
  input: HELLO,
  handlerOf: ({ namespace }, tools) =>
    runGraph(create(tools).compile({ checkpointer: new AgentStateSaver(client, { namespace }) })),
});

describe('a ToolNode', () => testToolErrors(adapterOf(builderOf)));

describe('a graph inside a tool', () => {
  const clerkOf = (tools: Tools) => async () => {
    await builderOf(tools, () => ({}))
      .compile()
      .invoke(HELLO);
    return 'paid';
  };
  testToolErrors(adapterOf((tools) => builderOf({ clerk: clerkOf(tools) })));
});

describe('an agent with middleware that handles errors', () => {
  const middleware = toolErrorMiddleware({ onError: () => 'Sorry.' });
  const agentOf = (tools: Tools): Node => {
    class Model extends BaseChatModel {
      _llmType(): string {
        return 'script';
      }
      override bindTools = () => this;
      _generate(messages: BaseMessage[]) {
        const message = new AIMessage({ content: '', tool_calls: messages.length > 1 ? [] : callsOf(tools) });
        return Promise.resolve({ generations: [{ text: '', message }] });
      }
    }
    const agent = createAgent({ model: new Model({}), tools: toolsOf(tools), middleware: [middleware] });
    return agent.graph as unknown as Node;
  };
  testToolErrors(adapterOf((tools) => chain(agentOf(tools), says('Done.'))));
});
