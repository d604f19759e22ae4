import { parentPort, workerData } from 'node:worker_threads';
import { StateError } from '#contracts';
import type { IndexStoreOptions, Problem } from './index-store';
import { Indexes } from './indexes';
import type { ThreadCall, ThreadResponse } from './search-thread';

const problems: Problem[] = [];
/** Arrives with each call. */
let keptBytes = 0;
const options = { ...(workerData as IndexStoreOptions), keptBytes: () => keptBytes };
const indexes = new Indexes(options, (problem) => problems.push(problem));

function respond({ method, args }: ThreadCall): Pick<ThreadResponse, 'result' | 'rejection'> {
  try {
    return { result: (indexes[method] as (...args: readonly unknown[]) => unknown)(...args) };
  } catch (error) {
    // Any other error ends the thread, because an index may be corrupt now.
    if (!(error instanceof StateError)) throw error;
    return { rejection: [error.code, error.message, error.extras] };
  }
}

parentPort?.on('message', (call: ThreadCall & { readonly keptBytes: number }) => {
  keptBytes = call.keptBytes;
  const response: ThreadResponse = {
    ...respond(call),
    problems: problems.splice(0),
    bytes: indexes.store.bytes,
  };
  parentPort?.postMessage(response);
});
