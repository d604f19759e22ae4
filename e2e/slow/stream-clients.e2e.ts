import { execFile, spawn, type ChildProcess } from 'node:child_process';
import { cp } from 'node:fs/promises';
import path from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { Scratch } from '../../tools/launcher/scratch';
import { Cluster } from '../launcher/cluster';

const run = promisify(execFile);
const ROUNDS = Number(process.env['STREAM_ROUNDS'] ?? 8);
const CLIENTS = ['@durable-streams/client@0.2.7', 'durable-streams==0.1.0'] as const;
const INSTALL = ['install', '--ignore-scripts', '--prefer-offline', '--no-audit', '--no-fund'];

/** A program that appends and reads a stream in each round. */
class StreamClient {
  private readonly lines: AsyncIterator<string>;
  private errors = '';

  constructor(readonly process: ChildProcess) {
    if (process.stdout === null) throw new Error('the client needs a pipe');
    this.lines = createInterface({ input: process.stdout })[Symbol.asyncIterator]();
    process.stderr?.on('data', (chunk) => (this.errors = (this.errors + String(chunk)).slice(-2_000)));
  }

  begin(url: string): void {
    this.process.stdin?.write(`${url}\n`);
  }

  async next(): Promise<string> {
    return ((await this.lines.next()) as IteratorResult<string, undefined>).value ?? `ended: ${this.errors}`;
  }
}

/**
 * Goal: the official clients of the Durable Streams protocol lose and repeat nothing. Method: they write and read through
 * a follower, while the leader is killed in every round.
 */
describe('the official clients', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('have the same bytes after each death of the leader', async () => {
    const folder = await scratch.folder();
    await cp(path.join(__dirname, '../fixtures/stream-clients'), folder, { recursive: true });
    await run('npm', [...INSTALL, CLIENTS[0]], { cwd: folder });
    await run('python3', ['-m', 'venv', 'venv'], { cwd: folder });
    await run('venv/bin/pip', ['install', '--quiet', CLIENTS[1]], { cwd: folder });
    await Cluster.with({ nodes: 3 }, async (cluster) => {
      const start = (program: string, file: string): StreamClient => {
        const child = spawn(program, [file], { cwd: folder, stdio: 'pipe' });
        cluster.atEnd(() => void child.kill('SIGKILL'));
        return new StreamClient(child);
      };
      const clients = [start(process.execPath, 'rounds.mjs'), start('venv/bin/python', 'rounds.py')];
      for (let round = 0; round < ROUNDS; round++) {
        await cluster.ready();
        const leader = await cluster.leader();
        const [follower] = cluster.others(leader);
        const streamOf = (at: number): string => `${follower?.url}/v1/stream/round-${round}/${at}`;
        clients.forEach((client, at) => client.begin(streamOf(at)));
        expect(await Promise.all(clients.map((client) => client.next()))).toEqual(['writing', 'writing']);
        await leader.kill();
        expect(await Promise.all(clients.map((client) => client.next()))).toEqual(['complete', 'complete']);
        await leader.start();
      }
    });
  }, 1_800_000);
});
