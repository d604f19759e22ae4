import { symlink } from 'node:fs/promises';
import path from 'node:path';
import { freePorts } from '../launcher/free-ports';

const ROOT = path.join(__dirname, '../..');
/** Files and folders of the project that the documents use. Data folders are created next to these links. */
const PARTS = ['.npmrc', 'bin', 'dist', 'examples', 'sdks'];

/**
 * A test folder that looks like the project's root to the commands of a document. It also replaces the ports in those
 * commands with free ones.
 */
export class TypedProject {
  private constructor(
    /** The root of the test folder. */
    readonly folder: string,
    private readonly ports: ReadonlyMap<string, string>,
    private readonly natsPort: number,
  ) {}

  /** Prepares an empty folder. */
  static async in(folder: string): Promise<TypedProject> {
    for (const part of PARTS) await symlink(path.join(ROOT, part), path.join(folder, part));
    const [natsPort = 0, ...free] = await freePorts(1 + DOCUMENTED_PORTS.length);
    const ports = new Map(DOCUMENTED_PORTS.map((port, at) => [port, `${free[at]}`]));
    return new TypedProject(folder, ports, natsPort);
  }

  /** Returns the free port that replaces a documented one. */
  port(documented: string): string {
    const port = this.ports.get(documented);
    if (port === undefined) throw new Error(`port ${documented} is not in the list of documented ports`);
    return port;
  }

  /** Replaces the documented ports in commands. */
  typed(commands: string): string {
    const [http, admin, peer] = ['8081', '9091', '7401'].map((port) => this.port(port));
    const options = `--http-port ${http} --admin-port ${admin} --peer-port ${peer} --nats-port ${this.natsPort}`;
    return commands
      .replace(/^npm run cluster(?: --( .+))?$/gm, `exec node dist/tools/cluster/run.js ${options}$1`)
      .replace(
        /(127\.0\.0\.1:|localhost:|_PORT=)(\d{4})\b/g,
        (_, before: string, port: string) => before + (this.ports.get(port) ?? port),
      );
  }

  /** Restores the documented ports in the output of a command. */
  shown(printed: string): string {
    let text = printed;
    for (const [documented, port] of this.ports)
      text = text.replaceAll(`127.0.0.1:${port}`, `127.0.0.1:${documented}`);
    return text;
  }
}

/** `npm run cluster` needs consecutive ports for its three nodes, so the order matters. */
const CLUSTER_PORTS = ['8081', '8082', '8083', '9091', '9092', '9093', '7401', '7402', '7403'];
const OTHER_PORTS = ['8084', '9094', '7404', '8080', '9090', '8443', '9443'];
const DOCUMENTED_PORTS = [...CLUSTER_PORTS, ...OTHER_PORTS];
