import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { freePorts } from '../../../tools/launcher/free-ports';
import { until } from '../../../tools/launcher/until';

const TEMPLATE = path.join(__dirname, '../../../sdks/conformance/nginx.conf');

/** The path of nginx, or `undefined` if it is not installed. Debian's folder is only in the `PATH` of root. */
export const NGINX: string | undefined = [...(process.env['PATH'] ?? '').split(path.delimiter), '/usr/sbin']
  .map((folder) => path.join(folder, 'nginx'))
  .find((file) => existsSync(file));

/** A real nginx in front of one node, with the configuration of `sdks/conformance/nginx.conf`. */
export class Nginx {
  private constructor(
    private readonly child: ChildProcess,
    private readonly folder: string,
    readonly url: string,
  ) {}

  static async start(folder: string, nodeUrl: string): Promise<Nginx> {
    const [port] = await freePorts(1);
    const file = path.join(folder, 'nginx.conf');
    const template = await readFile(TEMPLATE, 'utf8');
    await writeFile(file, template.replaceAll('{port}', `${port}`).replaceAll('{node}', nodeUrl));
    const child = spawn(NGINX ?? 'nginx', ['-p', folder, '-c', file, '-e', 'error.log'], {
      stdio: 'inherit',
    });
    const nginx = new Nginx(child, folder, `http://127.0.0.1:${port}`);
    await until('nginx to listen', () => {
      if (child.exitCode !== null) throw new Error(`nginx exited with code ${child.exitCode}`);
      return fetch(`${nginx.url}/health`).then(
        ({ ok }) => ok,
        () => false,
      );
    });
    return nginx;
  }

  /** One line for each completed request. */
  accessLog(): Promise<string> {
    return readFile(path.join(this.folder, 'access.log'), 'utf8');
  }

  async stop(): Promise<void> {
    if (this.child.kill('SIGKILL')) await once(this.child, 'exit');
  }
}
