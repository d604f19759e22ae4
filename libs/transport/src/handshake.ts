import { randomBytes } from 'node:crypto';
import { TLSSocket } from 'node:tls';

import { NO_MEMBER, type MemberId } from '#contracts';

import type { TransportContext } from './context';
import { FrameType, type FrameFault } from './frame';
import type { FrameSocket, FrameSocketOwner } from './frame-socket';
import {
  NONCE_BYTES,
  chooseVersion,
  decodeHello,
  decodeRefusal,
  decodeVersions,
  encodeHello,
  encodeRefusal,
  proofMatches,
  proofOf,
} from './hello';
import type { LinkLane, PeerHello, RefusalReason } from './options';

export type HandshakeOutcome =
  /** `member` is true if both sides are members of the same cluster. Otherwise one of them is still joining. */
  | { readonly kind: 'authenticated'; readonly hello: PeerHello; readonly member: boolean }
  | {
      readonly kind: 'refused';
      readonly reason: RefusalReason;
      readonly by: 'us' | 'peer';
      readonly detail: string;
    }
  | { readonly kind: 'closed'; readonly cause: string };

/** The dialer chooses the lane; the acceptor reads it from the dialer's HELLO. */
export type HandshakeRole =
  | { readonly kind: 'dialer'; readonly lane: LinkLane; readonly expected: MemberId | undefined }
  | { readonly kind: 'acceptor' };

const CHANNEL_BINDING_LABEL = 'EXPORTER-agentstate-peer';
const NOTHING = Buffer.alloc(0);

/**
 * One side of the handshake: dialer's HELLO, acceptor's HELLO, dialer's PROOF, acceptor's PROOF.
 *
 * The dialer sends its proof first, so that a client without the secret never receives an HMAC made with it.
 * Identities are checked only after the proof, so that refusals reveal nothing about members to strangers.
 * `done` runs once, unless {@link abort} was called before.
 */
export class Handshake implements FrameSocketOwner {
  private frames: FrameSocket | undefined;
  private ourHello: Buffer = NOTHING;
  private theirHello: Buffer = NOTHING;
  private hello: PeerHello | undefined;
  private finished = false;

  constructor(
    private readonly context: TransportContext,
    private readonly role: HandshakeRole,
    private readonly done: (outcome: HandshakeOutcome) => void,
  ) {}

  /** Call once the socket is connected. */
  start(frames: FrameSocket): void {
    this.frames = frames;
    if (this.role.kind === 'dialer') this.sendHello(this.role.lane);
  }

  /** Refuses the peer and closes the connection; also called from outside, for example by a timer. */
  refuse(reason: RefusalReason, detail: string): void {
    if (this.finished) return;
    if (this.role.kind === 'acceptor' && this.ourHello === NOTHING) this.frames?.sendPreamble();
    const body = encodeRefusal(reason, detail);
    this.frames?.queue.push({ type: FrameType.refusal, kind: 0, correlation: 0 }, [body], body.length);
    this.frames?.finish(`refused: ${reason}`);
    this.finish({ kind: 'refused', reason, by: 'us', detail });
  }

  abort(cause: string): void {
    this.finished = true;
    this.frames?.destroy(cause);
  }

  onFrame(type: number, _kind: number, _correlation: number, body: Buffer): void {
    if (this.finished) return;
    if (type === FrameType.refusal) this.onRefusal(body);
    else if (type === FrameType.hello && this.hello === undefined) this.onHello(body);
    else if (type === FrameType.proof && this.hello !== undefined) this.onProof(this.hello, body);
    else this.refuse('malformed', 'unexpected frame in the handshake');
  }

  onFault(fault: FrameFault | 'bad_magic'): void {
    this.refuse(fault, 'the received bytes are not valid frames');
  }

  onClose(cause: string): void {
    this.finish({ kind: 'closed', cause });
  }

  private onHello(body: Buffer): void {
    const versions = decodeVersions(body);
    if (versions === undefined) return this.refuse('malformed', 'invalid HELLO');
    const ours = this.context.versions;
    if (chooseVersion(ours, versions) === undefined) {
      const range = (of: { min: number; max: number }): string => `${of.min} to ${of.max}`;
      const detail = `this node speaks protocol versions ${range(ours)}, the peer ${range(versions)}`;
      return this.refuse('version', detail);
    }
    this.hello = decodeHello(body);
    if (this.hello === undefined) return this.refuse('malformed', 'invalid HELLO');
    if (this.role.kind === 'dialer' && this.hello.lane !== this.role.lane) {
      return this.refuse('malformed', 'the peer responded for another lane');
    }
    this.theirHello = body;
    if (this.role.kind === 'acceptor') this.sendHello(this.hello.lane);
    else this.sendProof();
  }

  private onProof(hello: PeerHello, body: Buffer): void {
    const { secret } = this.context.credentials;
    const theirs = this.role.kind === 'dialer' ? 'acceptor' : 'dialer';
    if (!proofMatches(proofOf(theirs, secret, this.transcript()), body)) {
      return this.refuse('secret', 'the proof does not match');
    }
    const check = this.checkIdentity(hello);
    if (!check.ok) return this.refuse(check.reason, check.detail);
    if (this.role.kind === 'acceptor') this.sendProof();
    this.finish({ kind: 'authenticated', hello, member: check.member });
  }

  private onRefusal(body: Buffer): void {
    const refusal = decodeRefusal(body);
    this.frames?.destroy('refused by the peer');
    this.finish({
      kind: 'refused',
      by: 'peer',
      reason: refusal?.reason ?? 'malformed',
      detail: refusal?.detail ?? 'invalid REFUSAL',
    });
  }

  private checkIdentity(
    hello: PeerHello,
  ): { ok: true; member: boolean } | { ok: false; reason: RefusalReason; detail: string } {
    const { identity, ready } = this.context;
    const named = `member ${hello.memberId} (${hello.name})`;
    const refused = (reason: RefusalReason, detail: string): ReturnType<Handshake['checkIdentity']> => ({
      ok: false,
      reason,
      detail,
    });
    if (hello.incarnation === identity.incarnation) return refused('self', 'both ends are the same node');
    const bothInClusters = hello.clusterId !== undefined && identity.clusterId !== undefined;
    if (bothInClusters && hello.clusterId !== identity.clusterId) {
      return refused('wrong_cluster', `${named} belongs to another cluster`);
    }
    const { expected } = this.role.kind === 'dialer' ? this.role : { expected: undefined };
    if (expected !== undefined && hello.memberId !== expected) {
      return refused('unknown_member', `expected member ${expected} at this address, found ${named}`);
    }
    const admission = this.context.admit(hello);
    if (!admission.ok) return refused(admission.reason, `${named} is not admitted`);
    const bothNumbered = hello.memberId !== NO_MEMBER && identity.memberId !== NO_MEMBER;
    const member = bothInClusters && bothNumbered && admission.former !== true;
    if (!member && hello.lane !== 'single') {
      return refused('unknown_member', `${named} is not a member of the same cluster`);
    }
    if (member && !ready && hello.lane !== 'single')
      return refused('not_ready', 'this node is still starting');
    return { ok: true, member };
  }

  private sendHello(lane: LinkLane): void {
    const { identity, versions } = this.context;
    this.ourHello = encodeHello({ ...identity, lane }, versions, randomBytes(NONCE_BYTES));
    this.frames?.sendPreamble();
    this.send(FrameType.hello, this.ourHello);
  }

  private sendProof(): void {
    this.send(FrameType.proof, proofOf(this.role.kind, this.context.credentials.secret, this.transcript()));
  }

  private send(type: number, body: Buffer): void {
    this.frames?.queue.push({ type, kind: 0, correlation: 0 }, [body], body.length);
  }

  private transcript(): { dialer: Buffer; acceptor: Buffer; channelBinding: Buffer } {
    const socket = this.frames?.socket;
    const dialing = this.role.kind === 'dialer';
    return {
      dialer: dialing ? this.ourHello : this.theirHello,
      acceptor: dialing ? this.theirHello : this.ourHello,
      channelBinding:
        socket instanceof TLSSocket
          ? socket.exportKeyingMaterial(32, CHANNEL_BINDING_LABEL, NOTHING)
          : NOTHING,
    };
  }

  private finish(outcome: HandshakeOutcome): void {
    if (this.finished) return;
    this.finished = true;
    this.done(outcome);
  }
}
