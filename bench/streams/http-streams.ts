import { once } from 'node:events';
import http, { type ClientRequest, type IncomingMessage } from 'node:http';
import type { Program } from '../../tools/launcher/program';
import { CONNECTIONS } from '../workload';
import type { StreamServer } from './stream-server';

const TEXT = { 'content-type': 'text/plain' };
const DATA_EVENT = 'event: data\n';

/** A server with the Durable Streams protocol. */
export class HttpStreams implements StreamServer {
  private readonly agent = new http.Agent({ keepAlive: true, maxSockets: CONNECTIONS });
  private readonly followers: ClientRequest[] = [];

  constructor(
    readonly name: string,
    readonly process: Program,
    private readonly prefix: string,
  ) {}

  create(stream: string): Promise<void> {
    return this.send('PUT', stream, '');
  }

  append(stream: string, text: string): Promise<void> {
    return this.send('POST', stream, text);
  }

  async follow(stream: string, onText: (text: string) => void): Promise<void> {
    const request = this.request('GET', `${stream}?offset=now&live=sse`, {});
    this.followers.push(request.end());
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    request.on('error', () => undefined);
    let rest = '';
    response.setEncoding('utf8').on('data', (chunk: string) => {
      const events = (rest + chunk).split('\n\n');
      rest = events.pop() ?? '';
      for (const event of events) {
        if (!event.startsWith(DATA_EVENT)) continue;
        const lines = event.slice(DATA_EVENT.length).split('\n');
        onText(lines.map((line) => line.slice('data:'.length).trimStart()).join('\n'));
      }
    });
  }

  close(): void {
    this.agent.destroy();
    for (const follower of this.followers) follower.destroy();
  }

  private async send(method: string, stream: string, body: string): Promise<void> {
    const request = this.request(method, stream, { ...TEXT, 'content-length': body.length }, this.agent);
    request.end(body);
    const [response] = (await once(request, 'response')) as [IncomingMessage];
    response.resume();
    await once(response, 'end');
    const { statusCode = 0 } = response;
    if (statusCode >= 300) throw new Error(`${this.name} returned status ${statusCode}`);
  }

  private request(method: string, stream: string, headers: object, agent?: http.Agent): ClientRequest {
    const { port } = this.process;
    const own = agent ?? new http.Agent();
    return http.request({
      ...{ host: '127.0.0.1', port, method, path: `${this.prefix}/${stream}`, agent: own },
      headers: { ...headers },
    });
  }
}
