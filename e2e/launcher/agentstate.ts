import { execFile } from 'node:child_process';
import { AGENTSTATE } from '../../tools/launcher/server-process';

export interface CommandResult {
  /** -1 when the process was ended by a signal. */
  readonly code: number;
  readonly signal: NodeJS.Signals | undefined;
  readonly out: string;
  readonly err: string;
}

export interface RunOptions {
  /** Overrides variables of the inherited environment. */
  readonly environment?: Readonly<Record<string, string>>;
  /** A module to load before the program. */
  readonly before?: string;
  /** The `bin/agentstate` of another release. */
  readonly program?: string;
}

/** Runs a command of `bin/agentstate` until it ends. */
export function agentstate(args: readonly string[], options: RunOptions = {}): Promise<CommandResult> {
  const { environment, before, program = AGENTSTATE } = options;
  const env = {
    ...process.env,
    // Loading the machine's certificates takes a fifth of a short command's time.
    NODE_EXTRA_CA_CERTS: undefined,
    // Started directly, the program has its own Node flags, without which it can't use its stored code.
    ...(before !== undefined && { NODE_OPTIONS: `--import=${JSON.stringify(before)}` }),
    ...environment,
  };
  return new Promise((resolve) => {
    execFile(program, args, { env, maxBuffer: 64 * 1024 * 1024 }, (error, out, err) => {
      const signal = error?.signal ?? undefined;
      const code = error === null ? 0 : signal === undefined ? Number(error.code) : -1;
      resolve({ code, signal, out, err });
    });
  });
}

/** Returns the bodies of all objects in the folder of a stopped node, by id. */
export async function dumped(dataDir: string): Promise<Record<string, unknown>> {
  const { code, out, err } = await agentstate(['admin', 'dump', '--data-dir', dataDir]);
  if (code !== 0) throw new Error(`admin dump exited with code ${code}: ${err}`);
  const objects = out
    .split('\n')
    .filter((line) => line !== '')
    .map((line) => JSON.parse(line) as { id: string; body: unknown });
  return Object.fromEntries(objects.map(({ id, body }) => [id, body]));
}
