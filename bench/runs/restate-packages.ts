// Restate is no dependency of the project, so this file installs it and declares the used parts of its SDKs.
import { execFile } from 'node:child_process';
import { existsSync } from 'node:fs';
import type { Http2ServerRequest, Http2ServerResponse } from 'node:http2';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import type { Input } from './agent';

const SERVER_VERSION = '1.8.1';
const SDK_VERSION = '1.17.2';
const FOLDER = path.join(os.homedir(), '.cache/agentstate-bench/restate');
const PLATFORM = `${process.platform}-${process.arch}`;

export const RESTATE_SERVER = path.join(
  FOLDER,
  `node_modules/@restatedev/restate-server-${PLATFORM}/bin/restate-server`,
);

export interface RestateContext {
  run(name: string, work: () => string): PromiseLike<string>;
  sleep(ms: number): PromiseLike<void>;
}

interface WorkerSdk {
  object(definition: {
    readonly name: string;
    readonly handlers: { readonly turn: (context: RestateContext, input: Input) => Promise<number> };
  }): unknown;
  createEndpointHandler(options: {
    readonly services: readonly unknown[];
    readonly logger: () => void;
  }): (request: Http2ServerRequest, response: Http2ServerResponse) => void;
}

interface CallerSdk {
  connect(options: { readonly url: string }): {
    objectClient(object: { readonly name: string }, key: string): { turn(input: Input): Promise<number> };
  };
}

const load = createRequire(path.join(FOLDER, 'main.js'));
export const restateWorkerSdk = (): WorkerSdk => load('@restatedev/restate-sdk') as WorkerSdk;
export const restateCallerSdk = (): CallerSdk => load('@restatedev/restate-sdk-clients') as CallerSdk;

/** Installs the pinned versions, prints them, and returns whether they include a server for this platform. */
export async function installRestate(print: (line: string) => void): Promise<boolean> {
  await promisify(execFile)('npm', [
    'install',
    '--no-audit',
    '--no-fund',
    // A dependency of the server has a script that reports each installation.
    '--ignore-scripts',
    '--prefer-offline',
    '--save-exact',
    '--prefix',
    FOLDER,
    `@restatedev/restate-server@${SERVER_VERSION}`,
    `@restatedev/restate-sdk@${SDK_VERSION}`,
    `@restatedev/restate-sdk-clients@${SDK_VERSION}`,
  ]);
  const hasServer = existsSync(RESTATE_SERVER);
  if (hasServer) print(`Restate ${SERVER_VERSION} with SDK ${SDK_VERSION}`);
  else print(`Restate is skipped: npm has installed no server for ${PLATFORM}`);
  return hasServer;
}
