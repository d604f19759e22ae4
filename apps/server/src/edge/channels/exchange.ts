import { noteError, sendProblem } from '../../http/errors';
import type { ApiReply, ApiRequest } from '../../http/exchange';
import type { Logger } from '../../logging';
import { requestIdOf } from '../client-errors';
import type { RequestHookOptions } from '../request-hooks';
import type { Channel } from './channel';
import { encodeResponse, type RequestFrame } from './frames';
import { CollectedResponse } from './response';

export interface ExchangeOptions extends Pick<RequestHookOptions, 'config' | 'onResponse'> {
  readonly logger: Logger;
}

const NO_ROUTE: ApiRequest['routeOptions'] = { url: undefined };

/** A request on a channel, and its response. */
export class Exchange implements ApiRequest, ApiReply {
  readonly id: string;
  readonly method: string;
  readonly url: string;
  readonly headers: ApiRequest['headers'];
  routeOptions = NO_ROUTE;
  params: unknown = undefined;
  query: unknown = undefined;
  body: unknown = undefined;
  access: ApiRequest['access'] = undefined;
  errorCode: ApiRequest['errorCode'] = undefined;
  calls: ApiRequest['calls'] = undefined;
  private readonly response: CollectedResponse;
  private isSent = false;

  constructor(
    frame: RequestFrame,
    private readonly channel: Channel,
    private readonly options: ExchangeOptions,
  ) {
    this.id = requestIdOf(frame);
    this.method = frame.method;
    this.url = frame.url;
    this.headers = frame.headers;
    const { nodeId, region } = options.config;
    this.response = new CollectedResponse({
      'x-request-id': this.id,
      'x-agentstate-node': nodeId,
      'x-agentstate-region': region,
    });
  }

  get raw(): this {
    return this;
  }

  get socket(): Channel['socket'] {
    return this.channel.socket;
  }

  header(name: string, value: string): this {
    this.response.header(name, value);
    return this;
  }

  code(status: number): this {
    this.response.code(status);
    return this;
  }

  send(body?: Uint8Array | string): void {
    const { response } = this;
    if (!this.isSent) {
      response.send(body);
      this.respond(encodeResponse(response.status, response.headers, response.body));
    }
    this.options.onResponse(this, response.status);
  }

  fail(thrown: unknown): void {
    const error = noteError(thrown, this, this.options.logger);
    if (!this.isSent) sendProblem(error, this, this);
  }

  private respond(frame: Buffer): void {
    this.isSent = true;
    this.channel.respond(frame);
  }
}
