// The worker's process. Arguments: `AgentState` and the URLs of its nodes, or `Restate` and the port to listen on.
import { createServer } from 'node:http2';
import { Client } from '#client';
import { AGENT, CONCURRENT_RUNS, type Input, runAgent, SLEEP_MS } from './agent';
import { type RestateContext, restateWorkerSdk } from './restate-packages';

function serveAgentState(urls: string[]): Promise<void> {
  return new Client(urls, { token: null }).runs<Input, number>(AGENT).serve(
    (run) =>
      runAgent(run.input, {
        step: (name, work) => run.once(name, work),
        sleep: (name) => run.sleep(name, SLEEP_MS / 1_000),
      }),
    // No run should wait for a slot, because Restate's worker has no such limit.
    { concurrency: 2 * CONCURRENT_RUNS },
  );
}

/** A virtual object runs one call at a time for each key, as a thread does. */
function serveRestate(port: number): void {
  const restate = restateWorkerSdk();
  const turn = (context: RestateContext, input: Input): Promise<number> =>
    runAgent(input, {
      step: (name, work) => context.run(name, work),
      sleep: () => context.sleep(SLEEP_MS),
    });
  const handler = restate.createEndpointHandler({
    services: [restate.object({ name: AGENT, handlers: { turn } })],
    // By default it logs every run, which AgentState's worker doesn't.
    logger: () => undefined,
  });
  createServer(handler).listen(port, '127.0.0.1');
}

const [system, ...addresses] = process.argv.slice(2);
if (system === 'Restate') serveRestate(Number(addresses[0]));
else void serveAgentState(addresses);
