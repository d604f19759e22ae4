import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { percentEncodedUrl } from '../../server/src/edge/tilde-paths';
import { runProgram } from '../src/program';
import type { Terminal } from '../src/terminal';

export interface ReceivedRequest {
  readonly method?: string;
  /** In the ordinary spelling, as a node routes it. */
  readonly url?: string;
  readonly headers: IncomingHttpHeaders;
  readonly body: string;
}

interface Reply {
  readonly status: number;
  readonly text: string;
  readonly headers?: Record<string, string>;
  /** The connection ends after the text, without the end of the response. */
  readonly isCut?: boolean;
  /** Replaces this reply after the first request. */
  readonly next?: Reply;
}

/** A small HTTP server that returns `reply` to every request, and the program whose commands use it. */
export class ScriptedNode {
  readonly received: ReceivedRequest[] = [];
  reply: Reply = { status: 200, text: '' };
  private readonly server = createServer((request, response) => {
    const chunks: Buffer[] = [];
    request.on('data', (chunk: Buffer) => chunks.push(chunk));
    request.on('end', () => {
      const { method, headers } = request;
      const url = percentEncodedUrl(request.url ?? '');
      this.received.push({ method, url, headers, body: Buffer.concat(chunks).toString() });
      response.writeHead(this.reply.status, { 'content-type': 'application/json', ...this.reply.headers });
      if (this.reply.isCut) response.write(this.reply.text, () => response.destroy());
      else response.end(this.reply.text);
      this.reply = this.reply.next ?? this.reply;
    });
  });

  /** Starts the server for the tests of a file. Before each test, it returns this JSON again. */
  constructor(json: unknown) {
    beforeAll(() => new Promise<void>((resolve) => this.server.listen(0, '127.0.0.1', resolve)));
    afterAll(() => new Promise((resolve) => this.server.close(resolve)));
    beforeEach(() => {
      this.received.length = 0;
      this.reply = { status: 200, text: JSON.stringify(json) };
    });
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  run(args: readonly string[], settings?: Settings): ReturnType<typeof runCommand> {
    const environment = settings?.environment ?? { AGENTSTATE_ENDPOINT: this.endpoint };
    return runCommand(args, { ...settings, environment });
  }
}

type Settings = Partial<Pick<Terminal, 'isInteractive' | 'environment' | 'person'>>;

/** Runs a command line in this process. */
export async function runCommand(
  args: readonly string[],
  { isInteractive = false, environment = {}, person }: Settings = {},
): Promise<{ readonly out: string; readonly err: string; readonly code: number }> {
  let out = '';
  let err = '';
  const code = await runProgram(args, {
    environment,
    isInteractive,
    person,
    out: (text) => (out += text),
    err: (text) => (err += text),
    nowMs: Date.now,
  });
  return { out, err, code: code ?? 0 };
}
