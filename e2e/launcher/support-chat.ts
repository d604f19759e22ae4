// Installs and runs examples/support-chat, and stands in for its model's provider.
import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cp, symlink } from 'node:fs/promises';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { freePorts } from '../../tools/launcher/free-ports';
import { until } from '../../tools/launcher/until';

const ROOT = path.join(__dirname, '../..');
const EXAMPLE = 'examples/support-chat';
const SDKS = ['client', 'ai-sdk'].map((name) => `sdks/typescript/${name}`);
const run = promisify(execFile);

export class SupportChat {
  /** The output of all its processes. */
  output = '';

  private constructor(
    private readonly main: ChildProcess,
    readonly url: string,
  ) {
    for (const stream of [main.stdout, main.stderr])
      stream?.on('data', (text: Buffer) => (this.output += text.toString()));
  }

  /** Does the steps of `npm start` in a copy, except the build. Returns the folder of the example. */
  static async install(folder: string): Promise<string> {
    const filter = (file: string): boolean => !file.endsWith('node_modules');
    for (const part of [EXAMPLE, ...SDKS])
      await cp(path.join(ROOT, part), path.join(folder, part), {
        recursive: true,
        verbatimSymlinks: true,
        filter,
      });
    await symlink(path.join(ROOT, 'bin'), path.join(folder, 'bin'));
    await run('npm', ['run', 'packages'], { cwd: path.join(folder, EXAMPLE) });
    return path.join(folder, EXAMPLE);
  }

  static async start(example: string, environment: NodeJS.ProcessEnv = {}): Promise<SupportChat> {
    const [port] = await freePorts(1);
    const env = { PATH: process.env['PATH'], PORT: `${port}`, ...environment };
    const main = spawn(process.execPath, ['main.mjs'], { cwd: example, env });
    const chat = new SupportChat(main, `http://127.0.0.1:${port}`);
    await until(
      'the example',
      () => main.exitCode !== null || chat.output.includes(`Open ${chat.url}`),
      120_000,
    ).finally(() => chat.output.includes('Open') || main.kill());
    if (main.exitCode !== null) throw new Error(`the example has exited:\n${chat.output}`);
    return chat;
  }

  async stop(): Promise<void> {
    if (this.main.kill()) await once(this.main, 'exit');
  }
}

/** Answers "X" with "Before X. After X." in Anthropic's protocol. It pauses between the sentences until `release("X")`. */
export class PausingModel {
  /** The first word of later responses. */
  opening = 'Before';
  private readonly released = new Set<string>();
  private readonly paused: (readonly [question: string, finish: () => void])[] = [];
  private readonly server = createServer((request, response) => {
    this.respond(request, response).catch(() => response.destroy());
  });

  /** Returns the variables that direct the example to this model. */
  async listen(): Promise<NodeJS.ProcessEnv> {
    await once(this.server.listen(0, '127.0.0.1'), 'listening');
    const { port } = this.server.address() as AddressInfo;
    return { ANTHROPIC_BASE_URL: `http://127.0.0.1:${port}`, ANTHROPIC_API_KEY: 'unused' };
  }

  release(question: string): void {
    this.released.add(question);
    for (const [asked, finish] of this.paused) if (asked === question) finish();
  }

  async stop(): Promise<void> {
    this.server.close().closeAllConnections();
    await once(this.server, 'close');
  }

  private async respond(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { messages } = (await json(request)) as { messages: { content: { text: string }[] }[] };
    const question = messages.at(-1)?.content.at(-1)?.text ?? '';
    const send = (type: string, fields: object = {}): unknown =>
      response.write(`event: ${type}\ndata: ${JSON.stringify({ type, index: 0, ...fields })}\n\n`);
    const say = (text: string): unknown =>
      send('content_block_delta', { delta: { type: 'text_delta', text } });
    response.writeHead(200, { 'content-type': 'text/event-stream' });
    send('message_start', { message: { usage: { input_tokens: 1 } } });
    send('content_block_start', { content_block: { type: 'text', text: '' } });
    say(`${this.opening} ${question}.`);
    if (!this.released.has(question))
      await new Promise<void>((finish) => this.paused.push([question, finish]));
    say(` After ${question}.`);
    send('content_block_stop');
    send('message_delta', { delta: { stop_reason: 'end_turn' }, usage: { output_tokens: 1 } });
    send('message_stop');
    response.end();
  }
}
