import type { IncomingHttpHeaders } from 'node:http';
import type { Call, CommandOutcome, StateError } from '#contracts';
import type { ReadResponse } from '#replication';
import type { Credentials } from '../../auth';
import { type ApiRequest, DecodedRequest, type ServedRoute, type Sharing } from '../../pipeline';
import type { CallResponse } from './call-frames';

/** The shared request, as its calls see it. */
export interface CallGroup {
  readonly request: ApiRequest;
  /** Resolves once the handlers of all calls have arrived with their work, and the engine has done it. */
  join<Outcome>(call: CallRequest, work: string | Call): Promise<Outcome>;
  /** Called when a call has its response. */
  ended(): void;
}

const NO_BYTES = Buffer.alloc(0);

/** A call of a shared request on its way through the pipeline, and its response. */
export class CallRequest extends DecodedRequest implements Sharing {
  readonly id: string;
  readonly url = '';
  readonly raw: Credentials;
  readonly capability: Sharing['capability'];
  readonly sharing = this;
  override route: ServedRoute | undefined = undefined;
  method = '';
  headers: IncomingHttpHeaders = {};
  bytes: Buffer = NO_BYTES;
  isCounted = false;
  isMinimal = false;
  overLimit: StateError | undefined = undefined;
  private commitSeq: string | undefined = undefined;
  private responseHeaders: Record<string, string> | undefined = undefined;
  private responseBody: Uint8Array | undefined = undefined;

  constructor(
    private readonly group: CallGroup,
    private readonly previous: CallRequest | undefined,
  ) {
    super();
    this.id = group.request.id;
    this.raw = group.request.raw;
    this.capability = group.request.access.capability;
  }

  get granted(): Sharing['granted'] {
    const { previous, route, headers } = this;
    const isAlike = previous?.route === route && previous?.headers['x-actor'] === headers['x-actor'];
    return isAlike && previous?.isAdmitted ? previous.access : undefined;
  }

  get(id: string): Promise<ReadResponse> {
    return this.group.join(this, id);
  }

  write(call: Call): Promise<CommandOutcome> {
    return this.group.join(this, call);
  }

  /** Keeps only the headers that differ between calls, and that a client can't derive from the body. */
  header(name: string, value: string): this {
    if (name === 'x-commit-seq') this.commitSeq = value;
    else if (name === 'retry-after' || name.startsWith('stream-') || name.startsWith('producer-'))
      (this.responseHeaders ??= {})[name] = value;
    return this;
  }

  get response(): CallResponse {
    const { status, commitSeq, responseHeaders: headers, responseBody: body } = this;
    const head =
      commitSeq === undefined
        ? JSON.stringify({ status, headers })
        : `{"status":${status},"commit_seq":${commitSeq}}`;
    return { head, body };
  }

  protected respond(body: Uint8Array | undefined): void {
    this.responseBody = body;
    this.group.ended();
  }
}
