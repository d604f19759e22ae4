import type { IncomingMessage, Server, ServerResponse } from 'node:http';
import type { Socket } from 'node:net';
import { StateError } from '#contracts';
import { SERVER_LIMITS } from '../../config/server-limits';
import { unknownRoute } from '../../http/errors';
import type { Lifecycle } from '../../process/lifecycle';
import { endWithProblem, pendingResponseOf, type StandingHeaders } from '../client-errors';
import type { UnsentResponses } from '../unsent-responses';
import { Channel, type FrameHandler } from './channel';

/** The target of the request that opens a channel. The port is the version of the frames. */
const TARGET = 'agentstate-channel:1';
const ACCEPTED = 'HTTP/1.1 200 OK\r\nx-agentstate-channel: 1\r\n';
const MAX_REQUESTS = `x-agentstate-channel-requests: ${SERVER_LIMITS.channelRequests}\r\n`;
/** A channel would hide its requests from the rules and logs of a gateway. */
const GATEWAY_HEADERS = ['forwarded', 'via', 'x-forwarded-for'] as const;

export interface ChannelsOptions {
  readonly lifecycle: Lifecycle;
  readonly standing: StandingHeaders;
  /** The identity of the node, as in the response to `GET /health`. */
  readonly instance: () => string | undefined;
  readonly unsent: UnsentResponses;
  /** Their share of the open files. */
  readonly maxChannels: number;
  readonly onFrame: FrameHandler;
}

/**
 * Turns connections into channels, and closes them. See docs/adr/0185-channels.md.
 *
 * Opening a channel needs no token, because each of its requests has one. Web pages can't open one: browsers forbid
 * `CONNECT`.
 */
export class Channels {
  private readonly open = new Set<Channel>();
  private timer: NodeJS.Timeout | undefined;

  constructor(private readonly options: ChannelsOptions) {}

  acceptOn(server: Server): void {
    server.on('connect', (message: IncomingMessage, socket: Socket, early?: Buffer) => {
      if (message.httpVersionMajor < 2) this.connect(message, socket, early);
      // With HTTP/2, the second argument is the response.
      else (socket as unknown as ServerResponse).writeHead(405).end();
    });
  }

  /** Closes each channel after its running requests. */
  close(): void {
    clearInterval(this.timer);
    for (const channel of this.open) channel.end();
  }

  private connect(message: IncomingMessage, socket: Socket, early: Buffer | undefined): void {
    socket.on('error', () => socket.destroy());
    if (pendingResponseOf(socket) || early?.length) return void socket.destroy();
    const refusal = this.refusal(message);
    if (refusal !== undefined) {
      endWithProblem(socket, refusal, this.options.standing);
      return socket.destroySoon();
    }
    // Node would restart this timer for each read and write.
    socket.setTimeout(0);
    const channel = new Channel(socket, this.options.onFrame, this.options.unsent);
    this.open.add(channel);
    socket.once('close', () => this.open.delete(channel));
    this.timer ??= setInterval(() => this.closeIdle(), SERVER_LIMITS.checkIntervalMs).unref();
    socket.write(`${ACCEPTED}x-agentstate-instance: ${this.options.instance()}\r\n${MAX_REQUESTS}\r\n`);
  }

  private refusal({ url, headers }: IncomingMessage): StateError | undefined {
    const { isStarting, isDraining } = this.options.lifecycle;
    if (url !== TARGET) return unknownRoute();
    if (GATEWAY_HEADERS.some((name) => name in headers))
      return new StateError(
        'operation_denied',
        'A channel cannot pass through a gateway. Send HTTP requests.',
      );
    if (
      isStarting ||
      isDraining ||
      this.open.size >= Math.min(SERVER_LIMITS.channels, this.options.maxChannels)
    )
      return new StateError('overloaded', 'The node accepts no further channels. Send HTTP requests.');
    return undefined;
  }

  private closeIdle(): void {
    const sinceMs = performance.now() - SERVER_LIMITS.keepAliveTimeoutMs;
    for (const { usedMs, isIdle, socket } of this.open) if (usedMs < sinceMs && isIdle) socket.destroy();
  }
}
