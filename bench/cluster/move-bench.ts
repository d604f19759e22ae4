import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { RawConnection, requestBytes } from '../raw-connection';
import { storeObjects } from '../store-objects';
import { requestBody, type LoadRequest } from '../workload';
import { agentstateNodes } from './agentstate-nodes';

export interface MoveBenchOptions {
  readonly rounds: number;
  readonly objects: number;
  readonly print: (line: string) => void;
}

const NS = 'agent://moves';
const WRITERS = 4;
const POLL_MS = 20;
const GOAL_MS = 2_000;

const pathOf = (ns: string): string => encodeURIComponent(ns);
const put = (key: number): LoadRequest => ({
  method: 'PUT',
  path: `/v1/${pathOf(NS)}/objects/o-${key}`,
  body: requestBody(key),
});

/**
 * Measures how long writes wait while a namespace moves between groups of three nodes. Each writer sends one request
 * after the other, and the longest time until a response shows the effect of the freeze.
 */
export async function moveBench({ rounds, objects, print }: MoveBenchOptions): Promise<void> {
  const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const system = await agentstateNodes(folder);
  try {
    const leader = await system.leader();
    const port = system.nodes[leader]?.port ?? 0;
    await storeObjects(port, objects, put);
    print(`${objects} objects of 300 bytes, three nodes, ${WRITERS} writers`);
    for (let round = 1; round <= rounds; round++) {
      // Another number of replicas is another group, although three nodes can only hold three.
      const settings = { replicas: 4 + (round % 6) };
      const writers = new Writers(port);
      await writers.begin();
      const quietMs = await writers.longestWhile(() => delay(3_000));
      let movedMs = 0;
      const freezeMs = await writers.longestWhile(async () => {
        const startMs = performance.now();
        await place(port, settings);
        movedMs = performance.now() - startMs;
      });
      const moved = writers.acknowledged;
      const sinceMs = performance.now();
      await untilErased(port);
      const erasedMs = performance.now() - sinceMs;
      writers.end();
      print(
        `move ${round}: writes waited ${freezeMs.toFixed(0)} ms at most (goal ${GOAL_MS}), ` +
          `${quietMs.toFixed(0)} ms before the move; moved in ${(movedMs / 1_000).toFixed(1)} s, ` +
          `${moved} writes acknowledged during it; old copy erased ${(erasedMs / 1_000).toFixed(1)} s later`,
      );
    }
  } finally {
    await system.kill();
    await rm(folder, { recursive: true, force: true });
  }
}

/** Clients that write without pause. They retry refused writes and count the time as waiting. */
class Writers {
  acknowledged = 0;
  private longestMs = 0;
  private active = true;

  constructor(private readonly port: number) {}

  async begin(): Promise<void> {
    for (let writer = 0; writer < WRITERS; writer++) {
      const connection = await RawConnection.open(this.port, () => undefined);
      const request = requestBytes(put(writer));
      let sinceMs = performance.now();
      const next = (): void => {
        connection.send(request, (status) => {
          if (status === 200) {
            const nowMs = performance.now();
            this.longestMs = Math.max(this.longestMs, nowMs - sinceMs);
            sinceMs = nowMs;
            this.acknowledged += 1;
          }
          if (this.active) next();
          else connection.close();
        });
      };
      next();
    }
  }

  /**
   * Returns the longest time between two acknowledgements of a writer, from the start of `work` to the next one after
   * it.
   */
  async longestWhile(work: () => Promise<void>): Promise<number> {
    this.longestMs = 0;
    this.acknowledged = 0;
    await work();
    const { acknowledged } = this;
    while (this.acknowledged < acknowledged + WRITERS) await delay(POLL_MS);
    return this.longestMs;
  }

  end(): void {
    this.active = false;
  }
}

async function place(port: number, settings: object): Promise<void> {
  const url = `http://127.0.0.1:${port}/admin/namespaces/${pathOf(NS)}`;
  const response = await fetch(url, {
    method: 'PUT',
    headers: { 'content-type': 'application/json' },
    body: JSON.stringify(settings),
  });
  if (response.status !== 200) throw new Error(`setting the placement returned ${response.status}`);
  while ((await stateOf(url)) === 'moving') await delay(POLL_MS);
}

async function untilErased(port: number): Promise<void> {
  const url = `http://127.0.0.1:${port}/admin/namespaces/${pathOf(NS)}`;
  while ((await stateOf(url)) !== 'active') await delay(POLL_MS);
}

async function stateOf(url: string): Promise<string> {
  return ((await (await fetch(url)).json()) as { readonly state: string }).state;
}

function delay(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
