// Runs the calls of copies.ts, one for each line of the input. Every call gets a new store, which has cached nothing.
import { createInterface } from 'node:readline';
import { Client } from '@agentstate/client';

const adapter = await import(`./${process.argv[2]}-calls.mjs`);
for await (const line of createInterface({ input: process.stdin })) {
  const [method, [url, namespace, minutes], args] = JSON.parse(line);
  const options = { namespace, ttlMinutes: minutes ?? undefined };
  const response = await adapter[method](new Client(url), options, ...args).then(
    (result) => [null, result],
    (error) => [error.stack],
  );
  console.log(JSON.stringify(response));
}
