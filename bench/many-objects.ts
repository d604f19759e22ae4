import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess } from '../tools/launcher/server-process';
import { residentMib } from '../tools/launcher/usage';
import { storeObjects } from './store-objects';

/** Measures memory with many objects, and the time from a kill until the restarted node is ready. */
export async function nodeBench(objects: number, print: (line: string) => void): Promise<void> {
  const dataDir = await mkdtemp(path.join(os.tmpdir(), 'agentstate-bench-'));
  let server: ServerProcess | undefined;
  try {
    server = await ServerProcess.start({ dataDir });
    print(`memory after the start ${residentMib(server).toFixed(0)} MiB`);
    const startMs = performance.now();
    await storeObjects(server.port, objects);
    const perSecond = (objects * 1000) / (performance.now() - startMs);
    print(
      `${objects} objects stored at ${perSecond.toFixed(0)}/s, memory ${residentMib(server).toFixed(0)} MiB`,
    );
    await server.kill();
    const killedMs = performance.now();
    server = await ServerProcess.start({ dataDir });
    const seconds = (performance.now() - killedMs) / 1000;
    print(`from SIGKILL to ready ${seconds.toFixed(2)} s, memory ${residentMib(server).toFixed(0)} MiB`);
  } finally {
    await server?.kill();
    await rm(dataDir, { recursive: true, force: true });
  }
}
