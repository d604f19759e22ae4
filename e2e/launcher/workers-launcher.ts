import { mintToken } from '../../sdks/typescript/client/src';
import { Program } from '../../tools/launcher/program';
import { AGENTSTATE } from '../../tools/launcher/server-process';

export const SIGNING_KEY = Buffer.alloc(32, 5).toString('base64');
const OPERATIONS = ['GET', 'PUT', 'DELETE', 'WATCH', 'LEASE'];
const CLIENT = JSON.stringify(
  AGENTSTATE.replace(/bin\/agentstate$/, 'dist/sdks/typescript/client/src/index.js'),
);

export const adminToken = (): Promise<string> =>
  mintToken(SIGNING_KEY, { ns: ['*', 'admin://global'], ops: [...OPERATIONS, 'ADMIN'] });

/** Returns the command of a pool's worker without a handler for signals. `handler` is the source of a function. */
export function poolWorker(handler: string, options = '{}'): readonly string[] {
  const prelude = `const client = new (require(${CLIENT}).Client)(), cache = {};`;
  return [process.execPath, '-e', `${prelude} client.runs('t/*').serve(${handler}, ${options});`];
}

/** A process of `agentstate workers 't/*'`. */
export class WorkersLauncher extends Program {
  readonly printed: string[];

  constructor(args: readonly string[], environment: NodeJS.ProcessEnv) {
    const printed: string[] = [];
    super(AGENTSTATE, ['workers', 't/*', ...args], { environment, onLine: (line) => printed.push(line) });
    this.printed = printed;
  }
}

export function isAlive(processId: number): boolean {
  try {
    return process.kill(processId, 0);
  } catch {
    return false;
  }
}
