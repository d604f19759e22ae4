import type { Socket } from 'node:net';
import type { Credentials } from '../../auth';
import { SERVER_LIMITS } from '../../config/server-limits';
import { DecodedRequest, type Pipeline } from '../../pipeline';
import { requestIdOf, type StandingHeaders } from '../client-errors';
import type { Exchange } from './exchange';
import { encodeResponse, type RequestFrame } from './frames';

const NO_BODY = new Uint8Array(0);
const MISDIRECTED_REQUEST = 421;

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
    private readonly exchange: Exchange,
    socket: Socket,
    private readonly pipeline: Pipeline,
    standing: StandingHeaders,
  ) {
    super();
    this.id = requestIdOf(frame);
    this.method = frame.method;
    this.url = frame.url;
    this.headers = frame.headers;
    this.bytes = frame.body;
    this.raw = { headers: frame.headers, socket };
    this.responseHeaders = { 'x-request-id': this.id, ...standing };
  }

  override get isDisconnected(): boolean {
    return this.exchange.isAbandoned;
  }

  override whenDropped(callback: () => void): void {
    this.exchange.whenOver(callback);
  }

  header(name: string, value: string): this {
    this.responseHeaders[name] = value;
    return this;
  }

  protected respond(whole: Uint8Array = NO_BODY): void {
    // A large response would delay those behind it, and many of them would exceed the limit of unsent bytes.
    const mayBeRepeated = this.exchange.number !== undefined && this.method === 'GET';
    const isWithheld = mayBeRepeated && whole.length > SERVER_LIMITS.frameBytes;
    const body = isWithheld ? NO_BODY : whole;
    if (isWithheld) this.status = MISDIRECTED_REQUEST;
    this.responseBytes = body.length;
    this.exchange.respond(encodeResponse(this.status, this.responseHeaders, body, this.exchange.number));
    this.pipeline.report(this, this.status);
  }
}
