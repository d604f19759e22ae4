import { connect, type Socket } from 'node:net';

import type { MemberId } from '#contracts';

import type { TransportContext } from './context';
import { FrameSocket } from './frame-socket';
import { Handshake, type HandshakeOutcome } from './handshake';
import type { LinkLane, PeerHello, RefusalReason } from './options';
import { markedShard, shardMark } from './shard-mark';

export interface DialTarget {
  readonly host: string;
  readonly port: number;
  /** The shard of the node at that address; the first one if absent. */
  readonly shard?: number;
  readonly lane: LinkLane;
  /** The member id that the peer must have; `undefined` accepts any peer that the host admits. */
  readonly expected: MemberId | undefined;
}

export type DialOutcome =
  | { readonly ok: true; readonly frames: FrameSocket; readonly hello: PeerHello; readonly member: boolean }
  | { readonly ok: false; readonly reason: RefusalReason | 'unreachable'; readonly detail: string };

/**
 * Connects to an address and authenticates both sides. `done` runs once, after this function has returned. The returned
 * function cancels the attempt, and `done` then never runs.
 */
export function dial(
  context: TransportContext,
  target: DialTarget,
  done: (outcome: DialOutcome) => void,
): () => void {
  const { host, port, shard = 0 } = target;
  if (shard === 0) return authenticate(context, target, done);
  const socket = connect(port, host);
  const cancelTimer = context.clock.after(context.limits.handshakeTimeoutMs, () => socket.destroy());
  let detail = `shard ${shard} is not running`;
  const fail = (): void => {
    cancelTimer();
    done({ ok: false, reason: 'unreachable', detail });
  };
  let cancel = (): void => {
    cancelTimer();
    socket.off('close', fail).destroy();
  };
  socket.on('error', (error) => (detail = error.message)).once('close', fail);
  socket.once('data', (bytes: Buffer) => {
    if (markedShard(bytes) !== shard) return void socket.destroy();
    cancelTimer();
    socket.off('close', fail);
    cancel = authenticate(context, target, done, socket);
  });
  socket.write(shardMark(shard));
  return () => cancel();
}

/** Runs TLS and the handshake, over a new connection unless one is `open`. */
function authenticate(
  context: TransportContext,
  target: DialTarget,
  done: (outcome: DialOutcome) => void,
  open?: Socket,
): () => void {
  const { clock, limits, observer, tls } = context;
  let connected = false;
  let tlsFault: 'us' | 'peer' | undefined;

  const finish = (outcome: HandshakeOutcome): void => {
    cancelTimer();
    if (outcome.kind === 'authenticated') {
      done({ ok: true, frames, hello: outcome.hello, member: outcome.member });
      return;
    }
    if (!started) frames.destroy('canceled');
    if (outcome.kind === 'refused') {
      observer.onRefused?.(outcome.reason, outcome.by);
      done({ ok: false, reason: outcome.reason, detail: outcome.detail });
    } else if (tlsFault !== undefined) {
      observer.onRefused?.('tls', tlsFault);
      done({ ok: false, reason: 'tls', detail: outcome.cause });
    } else done({ ok: false, reason: 'unreachable', detail: outcome.cause });
  };
  const handshake = new Handshake(
    context,
    { kind: 'dialer', lane: target.lane, expected: target.expected },
    finish,
  );
  const socket = tls?.connect(target.host, target.port, open) ?? open ?? connect(target.port, target.host);
  const frames = new FrameSocket(socket, context, handshake);
  let started = false;
  let cancelTimer = clock.after(limits.connectTimeoutMs, () => frames.destroy('connecting took too long'));

  const start = (): void => {
    started = true;
    handshake.start(frames);
  };
  const onConnected = (): void => {
    connected = true;
    cancelTimer();
    cancelTimer = clock.after(limits.handshakeTimeoutMs, () =>
      handshake.refuse('timeout', 'the handshake took too long'),
    );
    if (tls === undefined) start();
  };
  socket.once('secureConnect', start);
  if (open === undefined) socket.once('connect', onConnected);
  else onConnected();
  socket.on('error', (error: NodeJS.ErrnoException) => {
    if (!tls || !connected || error.code === 'ECONNRESET' || error.code === 'EPIPE') return;
    // In TLS 1.3 the acceptor rejects the dialer's certificate after the dialer has completed its handshake.
    if (!started) tlsFault = 'us';
    else if (error.code?.startsWith('ERR_SSL')) tlsFault = 'peer';
  });

  return () => {
    cancelTimer();
    handshake.abort('canceled');
    frames.destroy('canceled');
  };
}
