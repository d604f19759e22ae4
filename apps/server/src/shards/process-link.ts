import type { ChildProcess } from 'node:child_process';
import type { Socket } from 'node:net';
import { StateError } from '#contracts';
import { stateErrorOf } from '../http/errors';

/** The port at which a connection arrived. */
export type Port = 'api' | 'peer';

type Failure = Pick<StateError, 'code' | 'message' | 'extras'>;

type Message =
  | { readonly kind: 'call'; readonly id: number; readonly name: string; readonly args: readonly unknown[] }
  | { readonly kind: 'result'; readonly id: number; readonly value?: unknown; readonly failure?: Failure }
  | { readonly kind: 'socket'; readonly port: Port }
  | { readonly kind: 'released' };

export interface LinkHandlers {
  onCall(name: string, args: readonly unknown[]): unknown;
  onConnection(port: Port, socket: Socket): void;
}

/** A process with more connections waiting for it gets no further ones: it is overloaded or stalled. */
const MAX_QUEUED_SOCKETS = 128;

/** Carries calls and connections between the first shard of a node and another one, over Node's IPC channel. */
export class ProcessLink {
  private readonly waiting = new Map<number, (value: unknown, failure?: Failure) => void>();
  private lastId = 0;
  private queuedSockets = 0;
  private arriving: Socket | undefined;

  constructor(
    private readonly other: Pick<ChildProcess, 'send' | 'on' | 'connected'>,
    private readonly handlers: LinkHandlers,
    /** This link's share of the open files. */
    private readonly maxSockets: number,
  ) {
    other.on(
      'message',
      (message, socket) => void this.receive(message as Message, socket as Socket | undefined),
    );
    other.on('disconnect', () => this.waiting.forEach((settle) => settle(undefined, unavailable())));
  }

  /** Rejects with the other side's `StateError`, or with `not_ready` if no result arrives. */
  call(name: string, args: readonly unknown[], timeoutMs: number): Promise<unknown> {
    if (!this.other.connected) return Promise.reject(unavailable());
    const id = ++this.lastId;
    return new Promise((resolve, reject) => {
      const settle = (value: unknown, failure?: Failure): void => {
        clearTimeout(timer);
        this.waiting.delete(id);
        if (failure === undefined) resolve(value);
        else reject(new StateError(failure.code, failure.message, failure.extras));
      };
      const timer = setTimeout(() => settle(undefined, unavailable()), timeoutMs);
      this.waiting.set(id, settle);
      this.send({ kind: 'call', id, name, args });
    });
  }

  /** Gives a connection to the other process. Returns false, and keeps it, if that process can't take it now. */
  pass(port: Port, socket: Socket): boolean {
    if (!this.other.connected || this.queuedSockets >= Math.min(MAX_QUEUED_SOCKETS, this.maxSockets))
      return false;
    this.queuedSockets += 1;
    this.other.send({ kind: 'socket', port } satisfies Message, socket, () => undefined);
    // Node holds this message back until it has closed its own copy of the socket.
    this.send({ kind: 'released' }, () => (this.queuedSockets -= 1));
    return true;
  }

  /** A message to a process that has ended is lost; `disconnect` reports that. */
  private send(message: Message, onSent: () => void = () => undefined): void {
    this.other.send(message, onSent);
  }

  private async receive(message: Message, socket: Socket | undefined): Promise<void> {
    switch (message.kind) {
      case 'call':
        return this.send({ kind: 'result', id: message.id, ...(await this.run(message.name, message.args)) });
      case 'result':
        return this.waiting.get(message.id)?.(message.value, message.failure);
      case 'socket':
        socket?.on('error', () => undefined);
        // The sender has started to read a peer's connection, and would swallow bytes until it has closed its copy.
        if (message.port === 'peer') this.arriving = socket;
        else if (socket !== undefined) this.handlers.onConnection('api', socket);
        return;
      case 'released':
        if (this.arriving?.destroyed === false) this.handlers.onConnection('peer', this.arriving);
        this.arriving = undefined;
    }
  }

  private async run(name: string, args: readonly unknown[]): Promise<{ value?: unknown; failure?: Failure }> {
    try {
      return { value: await this.handlers.onCall(name, args) };
    } catch (error) {
      const { code, message, extras } = stateErrorOf(error);
      return { failure: { code, message, extras } };
    }
  }
}

export function unavailable(): StateError {
  return new StateError('not_ready', 'A shard of this node does not respond; try again shortly.', {
    retry_after: 1,
  });
}
