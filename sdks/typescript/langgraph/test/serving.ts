// Small graphs, and workers that serve them.
import { AsyncResource } from 'node:async_hooks';
import { setTimeout } from 'node:timers/promises';
import {
  type Run,
  type RunEvent,
  type RunHandler,
  type Runs,
  type SendOptions,
  type ServeOptions,
  validOutput,
} from '@agentstate/client';
import { type AgentStateSaver, runGraph } from '@agentstate/langgraph';
import type { BaseMessage } from '@langchain/core/messages';
import { FakeListChatModel } from '@langchain/core/utils/testing';
import { MessagesAnnotation, START, StateGraph } from '@langchain/langgraph';
import { client, emptySaver } from './threads.js';

export type State = typeof MessagesAnnotation.State;
export type Node = (state: State) => Promise<Partial<State>> | Partial<State>;
export const HELLO = { messages: [{ role: 'user', content: 'hello' }] };
export const THREAD = { configurable: { thread_id: 't' } };

/** Returns a node whose model streams a text. */
export const says =
  (text: string, after = (): unknown => undefined): Node =>
  async () => {
    const message = await new FakeListChatModel({ responses: [text] }).invoke('');
    after();
    return { messages: [message] };
  };

export function failsOnce(): () => void {
  let calls = 0;
  return () => {
    if (++calls === 1) throw new Error('scripted');
  };
}

export const chain = (...nodes: Node[]) =>
  new StateGraph(MessagesAnnotation)
    .addSequence(nodes.map((node, at): [string, Node] => [`node${at}`, node]))
    .addEdge(START, 'node0');
export type Builder = ReturnType<typeof chain>;
export const subgraph = (builder: Builder, checkpointer?: boolean): Node =>
  builder.compile(checkpointer === undefined ? {} : { checkpointer }) as unknown as Node;
export const nested = (builder: Builder): Builder => chain(subgraph(builder));

/** Starts a worker. `deploy` stops it, and starts another. */
export function work(namespace: string, handler: RunHandler, options: ServeOptions = {}) {
  const [runs, served] = [client.runs(namespace), [] as Promise<void>[]];
  let stop = new AbortController();
  const deploy = (): void => {
    stop.abort();
    stop = new AbortController();
    served.push(runs.serve(handler, { retryDelayMs: 1, signal: stop.signal, onError: () => 0, ...options }));
  };
  const end = async (): Promise<void> => {
    stop.abort();
    await Promise.all(served);
  };
  deploy();
  onTestFinished(() => stop.abort());
  // A worker that a node starts must not inherit the node's config.
  return { runs, deploy: AsyncResource.bind(deploy), end };
}

export function serve(
  builder: { compile(options: { checkpointer: AgentStateSaver }): unknown },
  config: Parameters<typeof runGraph>[1] = {},
  { saver } = emptySaver(),
) {
  const graph = builder.compile({ checkpointer: saver }) as ReturnType<Builder['compile']>;
  const history = async () => ((await graph.getState(THREAD)).values as { messages: BaseMessage[] }).messages;
  const texts = async () => (await history()).map(({ text }) => text);
  return { ...work(saver.namespace, runGraph(graph, config)), graph, saver, history, texts };
}

/** Approves the questions of a run, and returns it at its end. */
export async function approve(runs: Runs, { id }: Run): Promise<Run> {
  for (;;) {
    const run = await runs.wait(id);
    if (run.status !== 'waiting') return run;
    for (const question of run.questions) await runs.answer(id, question.id, true);
  }
}
export const finish = async (runs: Runs, input: unknown = HELLO, options: SendOptions = {}) =>
  approve(runs, await runs.send('t', input, options));

export async function until(condition: () => unknown): Promise<void> {
  while (!condition()) await setTimeout(2);
}

export async function eventsOf(runs: Runs, id: string): Promise<RunEvent[]> {
  const events: RunEvent[] = [];
  for await (const event of runs.events(id)) events.push(event);
  expect(events.at(-1)?.data).toMatchObject({ error: null });
  return events;
}
export const textOf = (events: RunEvent[]): string =>
  validOutput(events)
    .map(({ data }) => data as string)
    .join('');
