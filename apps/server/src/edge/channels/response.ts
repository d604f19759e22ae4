import type { ApiReply } from '../../http/exchange';

const NO_BODY = new Uint8Array(0);

/** Collects the parts of a response, and sends nothing. */
export class CollectedResponse implements ApiReply {
  status = 200;
  body: Uint8Array = NO_BODY;

  constructor(readonly headers: Record<string, string>) {}

  header(name: string, value: string): this {
    this.headers[name] = value;
    return this;
  }

  code(status: number): this {
    this.status = status;
    return this;
  }

  send(body: Uint8Array | string = NO_BODY): void {
    this.body = typeof body === 'string' ? Buffer.from(body) : body;
  }
}
