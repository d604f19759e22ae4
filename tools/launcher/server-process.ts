import path from 'node:path';
import { Program } from './program';

/** The path of `bin/agentstate`. Jest runs this file in place; other programs run the copy in dist/. */
export const AGENTSTATE = path.join(__dirname.replace(/(\/dist)?\/tools\/launcher$/, ''), 'bin/agentstate');

export interface ServerOptions {
  readonly dataDir: string;
  /** Overrides the defaults: a node in dev mode on free ports. */
  readonly environment?: NodeJS.ProcessEnv;
  /** Program and arguments before `serve`; by default `bin/agentstate`. */
  readonly command?: readonly [string, ...string[]] | undefined;
  /** Limit for the start, and for the stop. */
  readonly deadlineMs?: number;
}

/** A real `agentstate serve` process. */
export class ServerProcess extends Program {
  /** Starts a node and resolves once it is ready, which is later than when it listens. */
  static start(options: ServerOptions): Promise<ServerProcess> {
    return ServerProcess.spawn(options).started();
  }

  /** Starts a node without waiting. A node of a cluster may need others to become ready, or fail to start. */
  static spawn({ dataDir, environment, command, deadlineMs }: ServerOptions): ServerProcess {
    const [program, ...before] = command ?? [AGENTSTATE];
    const defaults = { DEV_MODE: 'true', HTTP_PORT: '0', ADMIN_PORT: '0', SHARDS: '1', DATA_DIR: dataDir };
    return new ServerProcess(program, [...before, 'serve'], {
      environment: { ...defaults, ...environment },
      readyPath: '/ready',
      deadlineMs,
    });
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  get adminUrl(): string {
    return `http://127.0.0.1:${Number(this.startLine?.['admin_port'])}`;
  }
}
