import { mkdtemp, rm } from 'node:fs/promises';
import os from 'node:os';
import path from 'node:path';
import { ServerProcess, type ServerOptions } from './server-process';

interface Stoppable {
  stop(): Promise<unknown>;
}

/** Manages the processes and folders of one test; `clear` removes all of them, also after a failure. */
export class Scratch {
  private readonly servers: ServerProcess[] = [];
  private readonly clients: Stoppable[] = [];
  private readonly folders: string[] = [];

  async folder(): Promise<string> {
    const folder = await mkdtemp(path.join(os.tmpdir(), 'agentstate-e2e-'));
    this.folders.push(folder);
    return folder;
  }

  async start(options: ServerOptions): Promise<ServerProcess> {
    const server = await ServerProcess.start(options);
    this.servers.push(server);
    return server;
  }

  /** Returns the client, such as a watcher, and stops it before the servers. */
  keep<Client extends Stoppable>(client: Client): Client {
    this.clients.push(client);
    return client;
  }

  async clear(): Promise<void> {
    await Promise.all(this.clients.splice(0).map((client) => client.stop()));
    await Promise.all(this.servers.splice(0).map((server) => server.kill()));
    for (const folder of this.folders.splice(0)) await rm(folder, { recursive: true, force: true });
  }
}
