import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { freePorts } from '../../tools/launcher/free-ports';
import { killPrograms, Program } from '../../tools/launcher/program';
import { ServerProcess } from '../../tools/launcher/server-process';
import { agentstateNodes } from '../cluster/agentstate-nodes';
import type { Load, LoadResult, SystemName } from './agent';
import { restateNodes, restateStateFolder } from './restate-nodes';

/** The nodes of AgentState or Restate, with a worker and a caller in their own processes. */
export interface System {
  readonly nodes: readonly Program[];
  /** The nodes, the worker and the caller. */
  readonly processes: readonly Program[];
  /** Has the state of the first node, without its log. */
  readonly stateFolder: string;
  send(load: Load): Promise<LoadResult>;
}

interface Servers extends Pick<System, 'nodes' | 'stateFolder'> {
  readonly worker: Program;
}

const WORKER = path.join(__dirname, 'worker.js');
const CALLER = path.join(__dirname, 'caller.js');

const urlOf = ({ port }: Program): string => `http://127.0.0.1:${port}`;

/** Starts a new system for `measure`, and then removes all processes and data, also after a failure. */
export async function withSystem<Result>(
  name: SystemName,
  nodeCount: number,
  measure: (system: System) => Promise<Result>,
): Promise<Result> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  let system: System | undefined;
  try {
    system = await startSystem(name, folder, nodeCount);
    return await measure(system);
  } finally {
    killPrograms();
    for (const { exit } of system?.processes ?? []) await exit;
    await rm(folder, { recursive: true, force: true });
  }
}

async function startSystem(name: SystemName, folder: string, nodeCount: number): Promise<System> {
  const startServers = name === 'Restate' ? startRestate : startAgentState;
  const { nodes, worker, stateFolder } = await startServers(folder, nodeCount);
  const [port = NaN] = await freePorts(1);
  const caller = new Program(process.execPath, [CALLER, name, `${port}`, ...nodes.map(urlOf)], { port });
  await caller.started();
  const processes = [...nodes, worker, caller];
  const firstExit = Promise.race(processes.map((program) => program.exit.then(() => program)));
  const failure = async (): Promise<never> => {
    throw new Error(`a process of ${name} has ended:\n${(await firstExit).output}`);
  };
  const request = async (load: Load): Promise<LoadResult> => {
    try {
      const response = await fetch(urlOf(caller), { method: 'POST', body: JSON.stringify(load) });
      return (await response.json()) as LoadResult;
    } catch (error) {
      await caller.kill();
      throw new Error(`the caller of ${name} has failed:\n${caller.output}`, { cause: error });
    }
  };
  return { nodes, processes, stateFolder, send: (load) => Promise.race([request(load), failure()]) };
}

async function startAgentState(folder: string, nodeCount: number): Promise<Servers> {
  const dataDir = path.join(folder, 'node-1');
  const nodes =
    nodeCount === 1
      ? [await ServerProcess.start({ dataDir })]
      : (await agentstateNodes(folder, { RAFT_GROUPS: undefined }, nodeCount)).nodes;
  const worker = new Program(process.execPath, [WORKER, 'AgentState', ...nodes.map(urlOf)], {});
  return { nodes, worker, stateFolder: path.join(dataDir, 'groups') };
}

async function startRestate(folder: string, nodeCount: number): Promise<Servers> {
  const [port = NaN] = await freePorts(1);
  const worker = await new Program(process.execPath, [WORKER, 'Restate', `${port}`], { port }).started();
  const nodes = await restateNodes(folder, nodeCount, port);
  return { nodes, worker, stateFolder: restateStateFolder(folder) };
}
