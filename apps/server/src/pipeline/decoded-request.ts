import type { IncomingHttpHeaders } from 'node:http';
import type { Access, Credentials } from '../auth';
import type { ApiReply, ApiRequest, BodyLimit, BodySource } from './request';

/** A request that has arrived whole, with its response: a frame of a channel, or a call of a shared request. */
export abstract class DecodedRequest implements ApiRequest, ApiReply, BodySource {
  abstract readonly id: string;
  abstract readonly method: string;
  abstract readonly url: string;
  abstract readonly headers: IncomingHttpHeaders;
  abstract readonly raw: Credentials;
  protected abstract readonly bytes: Buffer;
  route: ApiRequest['route'] = undefined;
  params: unknown = undefined;
  bodySource: BodySource = this;
  access!: Access;
  isAdmitted = false;
  body: unknown = undefined;
  query: unknown = undefined;
  startMs: number | undefined = undefined;
  errorCode: ApiRequest['errorCode'] = undefined;
  calls: ApiRequest['calls'] = undefined;
  seat: ApiRequest['seat'] = undefined;
  responseBytes: number | undefined = undefined;
  status = 200;
  sent = false;

  get isDisconnected(): boolean {
    return false;
  }

  get announcedBytes(): number {
    return this.bytes.length;
  }

  whenDropped(callback: () => void): void {
    callback();
  }

  read(limit: BodyLimit): Buffer {
    if (this.bytes.length > limit.bytes) throw limit.error();
    return this.bytes;
  }

  code(status: number): this {
    this.status = status;
    return this;
  }

  send(body?: Uint8Array | string): void {
    this.sent = true;
    this.respond(typeof body === 'string' ? Buffer.from(body) : body);
  }

  abstract header(name: string, value: string): this;

  protected abstract respond(body: Uint8Array | undefined): void;
}
