// Decides between which steps of a graph a message can join the conversation.
import { START } from '@langchain/langgraph';
import { TASKS } from '@langchain/langgraph-checkpoint';
import { isRecord } from '../json.js';
import type { Pregel } from './thread.js';

type Values = Readonly<Record<string, unknown>>;
interface Node {
  readonly triggers: readonly string[];
  readonly metadata?: Values;
  readonly bound: Partial<Pregel>;
}
interface Send {
  readonly node: string;
  readonly args: unknown;
}

/** These nodes of the prebuilt agents aren't followed by the model, or expect its response last. */
const NODES_WITHOUT_MESSAGES =
  /\.(before_agent|after_model|after_agent)$|^(post_model_hook|generate_structured_response)$/;
const NODES_BEFORE_MODEL = /\.before_model$|^pre_model_hook$/;
const MODEL_NODE = 'model_request';

export class Boundaries {
  /** By the paths of graphs: the node of their current step, unless that has several tasks. */
  private readonly onlyNodes = new Map<string, string | undefined>();

  constructor(private readonly root: Pregel) {}

  /** Notes a checkpoint, after that of its parent. Returns its graph if messages may precede the next step. */
  reach(checkpointNs: string, values: Values): Pregel | undefined {
    const path = checkpointNs ? checkpointNs.replace(/:[^|]*/g, '').split('|') : [];
    const graph = this.graphAt(path);
    if (!graph) return undefined;
    // A `Send` has its own input, which would lack the messages.
    const sends = sendsIn(values);
    const nodes = sends.every(isJumpToModel)
      ? [...nextNodes(graph, values), ...sends.map(({ node }) => node)]
      : [];
    this.onlyNodes.set(path.join('|'), nodes.length === 1 ? nodes[0] : undefined);
    return nodes.length > 0 && nodes.every((name) => acceptsMessages(graph, name)) ? graph : undefined;
  }

  /** A subgraph can pause only if it is itself the node, and the only one. Otherwise other work would repeat. */
  private graphAt(path: readonly string[]): Pregel | undefined {
    let graph = this.root;
    for (const [depth, name] of path.entries()) {
      const isOnlyNode = this.onlyNodes.get(path.slice(0, depth).join('|')) === name;
      const bound = isOnlyNode && acceptsMessages(graph, name) ? nodesOf(graph)[name]?.bound : undefined;
      if (!bound?.nodes || ![bound.outputChannels].flat().includes('messages')) return undefined;
      graph = bound as Pregel;
    }
    return graph;
  }
}

/** `createAgent` returns to its model with a copy of the state, for example after a rejected tool call. This extends it. */
export function addToJumps(values: Values, messages: readonly unknown[]): void {
  for (const { args } of sendsIn(values).filter(isJumpToModel))
    args.messages = [...args.messages, ...messages];
}

/** Whether the model's last message has a tool call without a result. A state can also hold plain objects. */
export function hasOpenCalls(messages: readonly unknown[]): boolean {
  const answered = new Set<unknown>();
  const listed = (value: unknown): Values[] => (Array.isArray(value) ? value.filter(isRecord) : []);
  for (const message of messages.toReversed()) {
    if (!isRecord(message)) return false;
    if (message['tool_call_id'] === undefined) {
      const blocks = listed(message['content']).filter((block) => block['type'] === 'tool_use');
      const calls = [...blocks, ...listed(message['tool_calls']), ...listed(message['invalid_tool_calls'])];
      return calls.some((call) => !answered.has(call['id']));
    }
    answered.add(message['tool_call_id']);
  }
  return false;
}

const nodesOf = (graph: Pregel): Readonly<Record<string, Node>> => graph.nodes as Record<string, Node>;

const sendsIn = (values: Values): Send[] => [values[TASKS] ?? []].flat(2) as Send[];

const isJumpToModel = (send: Send): send is Send & { readonly args: { messages: unknown[] } } =>
  send.node === MODEL_NODE && isRecord(send.args) && Array.isArray(send.args['messages']);

function nextNodes(graph: Pregel, values: Values): string[] {
  const isTriggered = (channel: string): boolean =>
    channel in values && (graph.channels[channel]?.fromCheckpoint(values[channel]).isAvailable() ?? false);
  const nodes = Object.entries(nodesOf(graph));
  return nodes.filter(([, { triggers }]) => triggers.some(isTriggered)).map(([name]) => name);
}

function acceptsMessages(graph: Pregel, name: string): boolean {
  const { interruptBefore = [] } = graph;
  const isBreakpoint = interruptBefore === '*' || interruptBefore.includes(name);
  const hasOptedOut = nodesOf(graph)[name]?.metadata?.['steering'] === false;
  if (name === START || isBreakpoint || hasOptedOut || NODES_WITHOUT_MESSAGES.test(name)) return false;
  // A message must pass all hooks before the model, because they may check or redact it.
  const firstHook = Object.keys(graph.nodes).find((node) => NODES_BEFORE_MODEL.test(node));
  return firstHook === undefined || firstHook === name;
}
