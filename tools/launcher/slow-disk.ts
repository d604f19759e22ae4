import { spawn } from 'node:child_process';
import { once } from 'node:events';

/** The log of AgentState is opened with `O_DSYNC`, so its positioned writes are its syncs. */
const SYNCS = 'fsync,fdatasync,pwrite64,pwritev';

/** Makes each sync of a running process take 2 s, with `strace`. Returns a function that ends the delays. */
export async function slowDownDisk({
  processId,
}: {
  readonly processId: number;
}): Promise<() => Promise<void>> {
  const options = `-f -o /dev/null -e trace=${SYNCS} -e inject=${SYNCS}:delay_exit=2s`;
  const tracer = spawn('strace', [...options.split(' '), `-p${processId}`]);
  await once(tracer, 'spawn');
  const closed = once(tracer, 'close');
  const message = String(await once(tracer.stderr, 'data'));
  if (!message.includes('attached')) throw new Error(message);
  return async () => {
    tracer.kill();
    await closed;
  };
}
