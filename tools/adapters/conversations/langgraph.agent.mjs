// A support agent with a scripted model. Its threads end in different ways; the last one waits for an approval.
import { AgentStateSaver } from '@agentstate/langgraph';
import { AIMessage, ToolMessage } from '@langchain/core/messages';
import {
  Annotation,
  Command,
  DeltaChannel,
  END,
  interrupt,
  MemorySaver,
  MessagesAnnotation,
  messagesStateReducer,
  START,
  StateGraph,
} from '@langchain/langgraph';

const fields = () => ({ order: Annotation(), refunded: Annotation() });
const State = Annotation.Root({ ...MessagesAnnotation.spec, ...fields() });
const DeltaState = Annotation.Root({
  messages: new DeltaChannel((old, writes) => messagesStateReducer(old, writes.flat())),
  ...fields(),
});

const { serde: plain } = new MemorySaver();
const reversal = {
  dumpsTyped: async (value) => ['json', (await plain.dumpsTyped(value))[1].toReversed()],
  loadsTyped: (type, bytes) => plain.loadsTyped(type, bytes.toReversed()),
};

function agent({ messages: { length }, order, refunded }) {
  const [content, name] = {
    1: ['Let me check.', 'look_up_order'],
    3: ['The parcel is **lost**, so I will refund it.', 'refund'],
  }[length] ?? [refunded ? 'Your refund is on its way.' : "I can't refund this order."];
  const usage_metadata = { input_tokens: 212 * length, output_tokens: 38, total_tokens: 212 * length + 38 };
  const tool_calls = name ? [{ id: `call-${length}`, name, args: { order } }] : [];
  return { messages: [new AIMessage({ content, tool_calls, usage_metadata })] };
}

function askCarrier({ order }) {
  if (order === 4102) throw new Error('the carrier did not respond');
  return { messages: [new ToolMessage('{"status":"lost in transit"}', 'call-1')] };
}

function refund({ order }) {
  const refunded = interrupt(`Refund **$69.90** for order ${order}?`) === 'yes';
  return { messages: [new ToolMessage(refunded ? 'Refunded' : 'Rejected', 'call-3')], refunded };
}

async function ask(thread_id, order, schema = State, options = {}) {
  const carrier = new StateGraph(State)
    .addNode('ask_carrier', askCarrier)
    .addEdge(START, 'ask_carrier')
    .compile();
  const builder = new StateGraph(schema)
    .addNode({ agent, look_up_order: carrier, refund })
    .addConditionalEdges('agent', ({ messages }) => messages.at(-1).tool_calls[0]?.name ?? END);
  for (const node of [START, 'look_up_order', 'refund']) builder.addEdge(node, 'agent');
  const graph = builder.compile({
    checkpointer: new AgentStateSaver(process.env.AGENTSTATE_ENDPOINT, options),
  });
  const config = { configurable: { thread_id } };
  await graph.invoke({ messages: [{ role: 'user', content: `Where is order ${order}?` }], order }, config);
  return [graph, config];
}

await ask('encrypted', 3977, State, { serde: reversal });
await ask('delta-channel', 4050, DeltaState);
await ask('order-4102', 4102).catch(() => undefined);

const [graph, config] = await ask('order-4187', 4187);
const { config: question } = await graph.getState(config);
await graph.invoke(new Command({ resume: 'no' }), config);
await graph.invoke(null, await graph.updateState(question, { refunded: false }));
await graph.invoke(new Command({ resume: 'yes' }), config);

await ask('order-4211', 4211);
