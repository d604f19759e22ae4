import { deepStrictEqual } from 'node:assert';
import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { Client } from '#client';
import type { Program } from '../tools/launcher/program';
import { ServerProcess } from '../tools/launcher/server-process';
import { cpuMsOf } from '../tools/launcher/usage';
import { RawConnection, requestBytes } from './raw-connection';
import { CONNECTIONS } from './workload';

const NS = 'origin';
const TEXT = 'x'.repeat(200);
const WARM_UP_MS = 500;
const BASELINE_MS = 5_000;

interface ForksBenchOptions {
  readonly objects: number;
  readonly rounds: number;
  readonly print: (line: string) => void;
}

/** Forks a namespace while clients overwrite its objects, and compares each fork with their acknowledged writes. */
export async function forksBench({ objects, rounds, print }: ForksBenchOptions): Promise<void> {
  const dataDir = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  const server = await ServerProcess.start({ dataDir });
  try {
    const client = new Client(`http://127.0.0.1:${server.port}`, { token: null });
    const writers = new Writers(server, objects);
    await writers.write((sent) => sent < objects);
    for (let round = 1; round <= rounds; round++) {
      print(`without a fork  ${(await writers.during(() => delay(BASELINE_MS))).figures}`);
      const { result: fork, figures } = await writers.during(() => client.fork(NS, `fork-${round}`));
      print(`during a fork   ${figures}`);
      const found = new Map<string, number>();
      for await (const { id, body } of client.list<{ n: number }>(fork.ns, { pageSize: 1_000 }))
        found.set(id, body.n);
      deepStrictEqual(found, writers.stateAt(fork.at_seq));
      print(`                all ${found.size} objects equal the journal at position ${fork.at_seq}`);
    }
  } finally {
    await server.kill();
    await rm(dataDir, { recursive: true, force: true });
  }
}

class Writers {
  /** The commit position of each write. Its index is the `n` in its body. */
  private readonly journal: number[] = [];
  private lastMs = 0;
  private pauseMs = 0;
  private slowestMs = 0;

  constructor(
    private readonly server: Program,
    private readonly objects: number,
  ) {}

  stateAt(position: number): Map<string, number> {
    const writes = [...this.journal.entries()]
      .filter(([, seq]) => seq <= position)
      .sort((left, right) => left[1] - right[1]);
    return new Map(writes.map(([n]) => [`${n % this.objects}`, n]));
  }

  async during<Result>(
    work: () => Promise<Result>,
  ): Promise<{ readonly result: Result; readonly figures: string }> {
    let isOver = false;
    const writing = this.write(() => !isOver);
    await delay(WARM_UP_MS);
    this.pauseMs = this.slowestMs = 0;
    const [startMs, cpuMs, before] = [performance.now(), cpuMsOf(this.server), this.journal.length];
    const [result] = await Promise.all([work().finally(() => (isOver = true)), writing]);
    const [seconds, puts] = [(performance.now() - startMs) / 1_000, this.journal.length - before];
    const figures = [
      `${seconds.toFixed(1)} s`,
      `${(puts / seconds).toFixed(0)} puts/s`,
      `CPU ${((1_000 * (cpuMsOf(this.server) - cpuMs)) / puts).toFixed(0)} us/put`,
      `longest pause ${this.pauseMs.toFixed(0)} ms (goal < 100)`,
      `slowest put ${this.slowestMs.toFixed(0)} ms`,
    ];
    return { result, figures: figures.join(', ') };
  }

  async write(continues: (sent: number) => boolean): Promise<void> {
    const writer = async (): Promise<void> => {
      let fail: (error: Error) => void = () => undefined;
      const connection = await RawConnection.open(this.server.port, (error) => fail(error));
      while (continues(this.journal.length)) {
        const n = this.journal.push(0) - 1;
        const body = JSON.stringify({ body: { n, text: TEXT } });
        const request = requestBytes({ method: 'PUT', path: `/v1/${NS}/objects/${n % this.objects}`, body });
        const sentMs = performance.now();
        const head = await new Promise<string>((resolve, reject) => {
          fail = reject;
          connection.send(request, (status, text) =>
            status === 200 ? resolve(text) : reject(new Error(text)),
          );
        });
        this.journal[n] = Number(/x-commit-seq: (\d+)/i.exec(head)?.[1]);
        const nowMs = performance.now();
        this.pauseMs = Math.max(this.pauseMs, nowMs - this.lastMs);
        this.slowestMs = Math.max(this.slowestMs, nowMs - sentMs);
        this.lastMs = nowMs;
      }
      connection.close();
    };
    await Promise.all(Array.from({ length: CONNECTIONS }, writer));
  }
}
