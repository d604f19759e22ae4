import { channel } from 'node:diagnostics_channel';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { unquoted } from '#contracts';
import { StateCorruption } from '#replication';
import { type RunningServer, serve } from './bootstrap';
import { StartError, readConfig } from './config';
import { endAtOnce } from './process/end-at-once';
import { limitHeapGrowth } from './process/heap-growth';
import { defaultShards, shardStartIn } from './shards/shard-settings';

/** Time limit for a clean shutdown, below the 10 s after which supervisors usually kill a process. */
const STOP_LIMIT_MS = 9_500;
/** Lets the first probes and requests precede the garbage collection. */
const START_GARBAGE_DELAY_MS = 250;

/**
 * Runs a node in the foreground until it receives a signal, and resolves once it serves. Exits with 0, or with 1 after
 * one line on stderr, which `reword` may change.
 */
export async function run(
  environment: NodeJS.ProcessEnv,
  reword: (line: string) => string = (line) => line,
): Promise<RunningServer | undefined> {
  // A node that is still waiting for its peers has acknowledged nothing, so it may exit at once.
  let stop: (signal: NodeJS.Signals) => void = () => process.exit(0);
  // Sent before the stop, for example by a container's preStop hook.
  let leave: () => void = () => undefined;
  if (shardStartIn(environment) === undefined) {
    // Handlers stay registered throughout: a signal that arrives while its last listener is removed is lost.
    for (const signal of ['SIGTERM', 'SIGINT'] as const) process.once(signal, () => stop(signal));
    process.on('SIGUSR2', () => leave());
  } else {
    // Terminals and supervisors may signal all processes of a node. The first shard passes each signal on, once.
    for (const signal of ['SIGTERM', 'SIGINT', 'SIGUSR2'] as const) process.on(signal, () => undefined);
  }
  let logUncaught = (error: Error): void => void process.stderr.write(`agentstate: ${error.stack}\n`);
  process.on('uncaughtException', (error) => {
    // Background work has read a corrupt row. The store has reported that, and the other groups continue.
    if (error instanceof StateCorruption) return;
    logUncaught(error);
    process.exit(1);
  });
  try {
    // Windows can't sync a folder, which every acknowledged write depends on.
    if (process.platform === 'win32')
      throw new StartError('the server does not run on Windows. Use WSL or Docker.');
    const shards = unquoted(environment['SHARDS'] ?? '') || String(defaultShards(readConfig(environment)));
    const server = await serve({ ...environment, SHARDS: shards });
    // bin/load-program.cjs stores the code that the start has compiled.
    channel('agentstate:serving').publish({});
    limitHeapGrowth(server.config.memoryLimitBytes);
    setTimeout(dropStartGarbage, START_GARBAGE_DELAY_MS).unref();
    leave = () => {
      server.logger.info('received SIGUSR2; transferring leadership and reporting not ready');
      server
        .leave()
        .catch((error: unknown) => server.logger.error({ err: error }, 'leadership transfer failed'));
    };
    stop = (signal) => {
      server.logger.info({ signal }, 'agentstate is stopping');
      setTimeout(() => {
        server.logger.error({ limit_ms: STOP_LIMIT_MS }, 'shutdown timed out; killing the process');
        endAtOnce();
      }, STOP_LIMIT_MS).unref();
      server.stop().then(
        () => process.exit(0),
        (error: unknown) => {
          server.logger.error({ err: error }, 'shutdown failed');
          process.exit(1);
        },
      );
    };
    logUncaught = (error) => server.logger.fatal({ err: error }, 'uncaught exception; exiting');
    server.shards.handle({ leave, stop: () => stop('SIGTERM') });
    await server.shards.call(0, 'report', server.shards.own, 'serving');
    return server;
  } catch (error) {
    const line = error instanceof StartError ? error.message : `the server failed to start: ${String(error)}`;
    process.stderr.write(`agentstate: ${reword(line).replaceAll('\n', ' ')}\n`, () => process.exit(1));
    return undefined;
  }
}

/**
 * Runs one garbage collection after the start, in about 30 ms. Loading a program grows V8's young generation to its
 * full size. V8 shrinks it only in an idle period after a full collection, and an idle node never triggers one.
 *
 * On Node 24, an idle node has 133 MiB of resident memory with this call, and 165 MiB without it.
 */
function dropStartGarbage(): void {
  // `gc` exists only in contexts created while the flag is set.
  setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  setFlagsFromString('--no-expose-gc');
  collect();
}
