// Writes and reads checkpoints without a graph.
import { createHash, randomUUID } from 'node:crypto';
import { Client } from '@agentstate/client';
import { AgentStateSaver, type SaverOptions } from '@agentstate/langgraph';
import type { RunnableConfig } from '@langchain/core/runnables';
import { type CheckpointTuple, emptyCheckpoint } from '@langchain/langgraph-checkpoint';

export const client = new Client();
export const THREAD: RunnableConfig = { configurable: { thread_id: 't', checkpoint_ns: '' } };
export const METADATA = { source: 'loop', step: 0, parents: {} } as const;

export function emptySaver(options: SaverOptions = {}) {
  const namespace = `agent://${randomUUID()}`;
  return { namespace, saver: new AgentStateSaver(client, { namespace, ...options }) };
}

/** Returns a saver that calls a function before each of its requests, with the last segment of the path. */
export function interleaved(options: SaverOptions, other: (route: string) => unknown): AgentStateSaver {
  const send: typeof fetch = async (url, request) => {
    await other(new URL(url as string).pathname.split('/').at(-1)!);
    return fetch(url, request);
  };
  return new AgentStateSaver(new Client({ fetch: send }), options);
}

/** Reproducible text that hardly compresses. */
export const noise = (seed: number, bytes: number): string =>
  createHash('shake128', { outputLength: bytes }).update(`${seed}`).digest('base64');

export async function streamsIn(namespace: string): Promise<string[]> {
  const { json } = await client.request('GET', `/v1/${encodeURIComponent(namespace)}/streams`);
  return (json as { id: string }[]).map(({ id }) => id);
}

/** All values have version 1, as in branches that collide. */
export function put(saver: AgentStateSaver, parent: RunnableConfig, values: Record<string, unknown> = {}) {
  const versions = Object.fromEntries(Object.keys(values).map((channel) => [channel, 1]));
  const checkpoint = { ...emptyCheckpoint(), channel_values: values, channel_versions: versions };
  return saver.put(parent, checkpoint, METADATA, versions);
}

export const values = async (saver: AgentStateSaver, config = THREAD) =>
  (await saver.get(config))?.channel_values;

export const written = async (saver: AgentStateSaver, config = THREAD) =>
  (await saver.getTuple(config))?.pendingWrites?.map(([, , value]) => value);

export async function history(saver: AgentStateSaver, config = THREAD) {
  const found: CheckpointTuple[] = [];
  for await (const tuple of saver.list(config)) found.push(tuple);
  return found;
}
