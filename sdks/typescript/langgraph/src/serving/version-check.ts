// Checks at import that the installed LangGraph has the names of `private-names.ts`, with a small graph in memory.
import { AsyncLocalStorage } from 'node:async_hooks';
import { BaseCallbackHandler } from '@langchain/core/callbacks/base';
import { AsyncLocalStorageProviderSingleton } from '@langchain/core/singletons';
import { LangChainTracer } from '@langchain/core/tracers/tracer_langchain';
import {
  Command,
  GraphDrained,
  isGraphBubbleUp,
  isGraphDrained,
  MemorySaver,
  MessagesAnnotation,
  START,
  StateGraph,
  task,
} from '@langchain/langgraph';
import * as names from '../private-names.js';

const CONTEXT = 'the async context of callbacks';
const SUBTASK = 'the path of a task';
const DISGUISE = 'the fields of GraphDrained';

/** Returns the tags, keys, channels and tasks of a run that has each feature with a private name. */
async function namesInUse(): Promise<string[]> {
  const seen: string[] = [];
  const storage = new AsyncLocalStorage<string>();
  const observer = BaseCallbackHandler.fromMethods({
    handleChainStart(_chain, _input, _id, _type, tags = [], metadata) {
      if (names.isSubtask(metadata)) seen.push(SUBTASK);
      seen.push(...tags);
      storage.enterWith(tags.length > 0 ? CONTEXT : '');
    },
  });
  observer.awaitHandlers = true;
  const checkpointer = new MemorySaver();
  const graph = new StateGraph(MessagesAnnotation)
    .addNode('first', (_, { configurable = {} }) => {
      seen.push(storage.getStore() ?? '', ...Object.keys(configurable));
      return task('inner', () => ({}))();
    })
    .addNode('last', () => Promise.reject(new Error()), { errorHandler: () => ({}) })
    .addEdge(START, 'first')
    .addEdge(['first'], 'last')
    .compile({ name: 'agentstate-version-check', checkpointer, interruptBefore: ['first'] });
  // Without a tracer, LangChain would add one that reports to the application's project in LangSmith.
  const discard = (): Promise<void> => Promise.resolve();
  const tracer = new LangChainTracer({ client: { createRun: discard, updateRun: discard }, replicas: [] });
  const thread = { configurable: { thread_id: 'check' }, callbacks: [observer, tracer] };
  await graph.invoke({}, thread);
  await graph.updateState(thread, null, names.COPY);
  await graph.invoke(new Command({ update: { messages: [] } }), thread).finally(() => storage.disable());
  for await (const { pendingWrites = [] } of checkpointer.list(thread))
    for (const [writer, channel] of pendingWrites) seen.push(writer, channel);
  if (names.START_METHOD in graph) seen.push(names.START_METHOD);
  return [...seen, ...Object.keys(graph.channels), names.COPY];
}

async function check(): Promise<void> {
  const seen = await namesInUse();
  const error = new Error();
  names.disguise(error, new GraphDrained());
  if (isGraphDrained(error) && isGraphBubbleUp(error)) seen.push(DISGUISE);
  const expected = [
    CONTEXT,
    SUBTASK,
    DISGUISE,
    ...Object.values(names).filter((name) => typeof name === 'string'),
  ];
  const missing = expected.filter((name) => !seen.some((found) => found.startsWith(name)));
  if (missing.length > 0) throw new Error(`missing ${missing.join(', ')}`);
}

/** Resolves after the check. The empty context keeps its graph out of any graph or trace that is running. */
export const checked: Promise<void> = AsyncLocalStorageProviderSingleton.runWithConfig({}, check, true).catch(
  (error: unknown) =>
    // eslint-disable-next-line no-console -- A handler has no logger, and the worker warns in the same way.
    console.warn(
      `this version of LangGraph differs from the supported ones (${String(error)}), so served graphs may wait or resume incorrectly; upgrade @agentstate/langgraph`,
    ),
);
