// A node that asks one question after another. Each question repeats the answers so far.
import { AgentStateSaver } from '@agentstate/langgraph';
import { Command, interrupt, MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';

function ask() {
  for (const answers = []; ;) answers.push(interrupt(`Approve ${answers.join()}?`));
}

async function openThread(client, options, name) {
  const checkpointer = new AgentStateSaver(client, options);
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('ask', ask)
    .addEdge(START, 'ask')
    .compile({ checkpointer });
  const config = { configurable: { thread_id: name } };
  const { values, tasks } = await graph.getState(config);
  return {
    graph,
    config,
    values,
    questions: tasks.flatMap(({ interrupts }) => interrupts.map(({ value }) => value)),
  };
}

export async function say(client, options, name, text) {
  const { graph, config, questions } = await openThread(client, options, name);
  await graph.invoke(questions.length > 0 ? new Command({ resume: text }) : { messages: [text] }, config);
}

export async function read(client, options, name) {
  const { values, questions } = await openThread(client, options, name);
  return [values.messages.map(({ content }) => content), questions];
}

export const erase = async (client, options, name) =>
  (await new AgentStateSaver(client, options).eraseThread(name)).id;
