import { mkdtemp, rm } from 'node:fs/promises';
import net from 'node:net';
import os from 'node:os';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { ServerProcess } from '../../tools/launcher/server-process';
import { Api } from './api';
import { WORST_CASES } from './worst-cases';

interface StallsBenchOptions {
  /** Names of {@link WORST_CASES}; all if absent. */
  readonly rows: readonly string[] | undefined;
  /** The program of another build. */
  readonly baseline: string | undefined;
  readonly print: (line: string) => void;
}

/** Sends the largest requests that the limits allow, and prints how long each holds the server's event loop. */
export async function stallsBench({ rows, baseline, print }: StallsBenchOptions): Promise<void> {
  const unknown = rows?.find((name) => !Object.hasOwn(WORST_CASES, name));
  if (unknown !== undefined)
    throw new Error(`no row ${unknown}; choose from ${Object.keys(WORST_CASES).join(', ')}`);
  print('longest hold (CPU)   duration   request');
  for (const [name, run] of Object.entries(WORST_CASES)) {
    if (rows && !rows.includes(name)) continue;
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
    const socket = path.join(folder, 'hold');
    const environment = {
      NODE_OPTIONS: `--require ${JSON.stringify(path.join(__dirname, 'hold-probe.js'))}`,
      HOLD_SOCKET: socket,
    };
    const server = await ServerProcess.start({
      dataDir: path.join(folder, 'data'),
      environment,
      command: baseline === undefined ? undefined : [baseline],
    });
    const longestHoldMs = (): Promise<string> => text(net.connect(socket));
    try {
      await run(new Api(server.port), async (request, send) => {
        await longestHoldMs();
        const startMs = performance.now();
        await send();
        const seconds = ((performance.now() - startMs) / 1_000).toFixed(1);
        print(`${(await longestHoldMs()).padStart(15)} ms ${seconds.padStart(8)} s   ${name}: ${request}`);
      });
    } finally {
      await server.kill();
      await rm(folder, { recursive: true, force: true });
    }
  }
}
