import { existsSync } from 'node:fs';
import path from 'node:path';
import { freePorts } from './free-ports';
import { Program, type ProgramOptions } from './program';

/** Folders in which packages install it, but which are not in every user's PATH. */
const EXTRA_FOLDERS = ['/usr/sbin', '/usr/local/bin', '/usr/local/sbin'];

/** The path of `nats-server`, if it is installed. */
export const NATS = [...(process.env['PATH'] ?? '').split(path.delimiter), ...EXTRA_FOLDERS]
  .map((folder) => path.join(folder, 'nats-server'))
  .find((file) => existsSync(file));

export const NATS_IS_MISSING = 'NATS is not installed (Debian: apt-get install nats-server)';

/** Starts `nats-server` on the loopback interface, without waiting for it to be ready. */
export function spawnNats(port: number, args: readonly string[], options: ProgramOptions): Program {
  if (NATS === undefined) throw new Error(NATS_IS_MISSING);
  return new Program(NATS, ['--addr', '127.0.0.1', '--port', `${port}`, ...args], { ...options, port });
}

/** A NATS server that keeps its port after a restart. */
export class NatsServer {
  private program: Program | undefined;

  private constructor(
    readonly port: number,
    private readonly args: readonly string[],
    private readonly environment: NodeJS.ProcessEnv,
  ) {}

  static async start(args: readonly string[] = [], environment: NodeJS.ProcessEnv = {}): Promise<NatsServer> {
    const [port = 0] = await freePorts(1);
    const server = new NatsServer(port, args, environment);
    await server.restart();
    return server;
  }

  get url(): string {
    return `nats://127.0.0.1:${this.port}`;
  }

  async restart(): Promise<void> {
    await this.program?.kill();
    this.program = await spawnNats(this.port, this.args, { environment: this.environment }).started();
  }

  /** Kills the process, like a power cut. */
  kill(): void {
    void this.program?.kill();
  }
}
