import { ServerProcess } from '../tools/launcher/server-process';
import { residentMib } from '../tools/launcher/usage';
import { storeObjects } from './store-objects';

/** Measures memory with many objects, and the time from a kill until the restarted node is ready. */
export async function measureManyObjects(dataDir: string, count: number): Promise<readonly string[]> {
  let server = await ServerProcess.start({ dataDir });
  const idleMib = residentMib(server);
  const startMs = performance.now();
  await storeObjects(server.port, count);
  const perSecond = (count * 1000) / (performance.now() - startMs);
  const fullMib = residentMib(server);
  await server.kill();
  const killedMs = performance.now();
  server = await ServerProcess.start({ dataDir });
  const readyMs = performance.now() - killedMs;
  const restartedMib = residentMib(server);
  await server.stop();
  return [
    `memory idle                   ${idleMib.toFixed(0)} MiB`,
    `${count} objects stored at ${perSecond.toFixed(0)}/s, memory then ${fullMib.toFixed(0)} MiB`,
    `SIGKILL to ready again        ${(readyMs / 1000).toFixed(2)} s, memory then ${restartedMib.toFixed(0)} MiB`,
  ];
}
