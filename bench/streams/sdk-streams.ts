import { Client, type Stream } from '#client';
import type { Program } from '../../tools/launcher/program';
import { HttpStreams } from './http-streams';

const NAMESPACE = 'bench';

/** A node that gets its appends from the TypeScript SDK. Readers use server-sent events, as with the other servers. */
export class SdkStreams extends HttpStreams {
  readonly combinesAppends = true;
  private readonly client: Client;
  private readonly streams = new Map<string, Stream<string>>();

  constructor(process: Program) {
    super('AgentState', process, `/v1/${NAMESPACE}/streams`);
    this.client = new Client(`http://127.0.0.1:${process.port}`, { token: null });
  }

  override async create(id: string): Promise<void> {
    this.streams.set(
      id,
      await this.client.stream<string>(NAMESPACE, id).create({ contentType: 'text/plain' }),
    );
  }

  override append(id: string, text: string): Promise<void> {
    return this.streams.get(id)?.append(text) ?? Promise.reject(new Error(`there is no stream ${id}`));
  }
}
