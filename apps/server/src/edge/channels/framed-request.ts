import type { Credentials } from '../../auth';
import { DecodedRequest, type Pipeline } from '../../pipeline';
import { requestIdOf, type StandingHeaders } from '../client-errors';
import type { Channel } from './channel';
import { encodeResponse, type RequestFrame } from './frames';

const NO_BODY = new Uint8Array(0);

/** A request on a channel, and its response. */
export class FramedRequest extends DecodedRequest {
  readonly id: string;
  readonly method: string;
  readonly url: string;
  readonly headers: RequestFrame['headers'];
  readonly raw: Credentials;
  protected readonly bytes: Buffer;
  private readonly responseHeaders: Record<string, string>;

  constructor(
    frame: RequestFrame,
    private readonly channel: Channel,
    private readonly pipeline: Pipeline,
    standing: StandingHeaders,
  ) {
    super();
    this.id = requestIdOf(frame);
    this.method = frame.method;
    this.url = frame.url;
    this.headers = frame.headers;
    this.bytes = frame.body;
    this.raw = { headers: frame.headers, socket: channel.socket };
    this.responseHeaders = { 'x-request-id': this.id, ...standing };
  }

  header(name: string, value: string): this {
    this.responseHeaders[name] = value;
    return this;
  }

  protected respond(body: Uint8Array = NO_BODY): void {
    this.responseBytes = body.length;
    this.channel.respond(encodeResponse(this.status, this.responseHeaders, body));
    this.pipeline.report(this, this.status);
  }
}
