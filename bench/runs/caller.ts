// The caller's process. Arguments: the system, the port to listen on, and the URLs of the nodes.
// It receives each load as a request, so that one warm process serves all rounds. A failed run ends the process.
import { randomUUID } from 'node:crypto';
import { createServer } from 'node:http';
import { json } from 'node:stream/consumers';
import { Client } from '#client';
import { median } from '../percentiles';
import { AGENT, type Input, type Load, type LoadResult, randomText } from './agent';
import { restateCallerSdk } from './restate-packages';

/** Sends a run, and resolves with its output. */
type Call = (thread: string, input: Input) => Promise<unknown>;

function agentStateCall(urls: string[]): Call {
  const runs = new Client(urls, { token: null }).runs<Input, number>(AGENT);
  return async (thread, input) => {
    const { id } = await runs.send(thread, input);
    return (await runs.wait(id)).output;
  };
}

/** Restate's client takes one URL, so the calls go to the nodes in turn, as through a load balancer. */
function restateCall(urls: string[]): Call {
  const ingresses = urls.map((url) => restateCallerSdk().connect({ url }));
  let calls = 0;
  return async (thread, input) =>
    ingresses[calls++ % ingresses.length]?.objectClient({ name: AGENT }, thread).turn(input);
}

async function send(call: Call, load: Load): Promise<LoadResult> {
  const { inputBytes, ...shape } = load.shape;
  const startMs = performance.now();
  const elapsedSeconds = (): number => (performance.now() - startMs) / 1_000;
  const times: number[] = [];
  let runs = 0;
  const isComplete = (): boolean => ('runs' in load ? runs >= load.runs : elapsedSeconds() >= load.seconds);
  const sender = async (): Promise<void> => {
    while (!isComplete()) {
      runs += 1;
      const sentMs = performance.now();
      const output = await call(randomUUID(), { ...shape, text: randomText(inputBytes) });
      if (output !== shape.steps) throw new Error(`a run of ${shape.steps} steps returned ${String(output)}`);
      times.push(performance.now() - sentMs);
    }
  };
  await Promise.all(Array.from({ length: load.concurrency }, sender));
  return { runs, seconds: elapsedSeconds(), medianMs: median(times) };
}

const [system, port, ...urls] = process.argv.slice(2);
const call = system === 'Restate' ? restateCall(urls) : agentStateCall(urls);
createServer((request, response) => {
  void json(request)
    .then((load) => send(call, load as Load))
    .then((result) => response.end(JSON.stringify(result)));
}).listen(Number(port), '127.0.0.1');
