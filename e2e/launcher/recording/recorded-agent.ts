import { setTimeout as delay } from 'node:timers/promises';
import type { CommandOutcome, CommitSeq, LeaseCommand, Operation } from '#contracts';
import {
  type AskedWrite,
  FirstResponse,
  leaseInput,
  leaseOutput,
  leaseReadOutput,
  objectInput,
  passedOutput,
} from '#testkit';
import { commandOutcome, leaseOf } from './command-outcome';
import type { ClusterNode } from '../cluster-node';
import { type NodeChoice, pick } from './node-choice';
import type { NodeRequest, NodeRequests, Reply } from './node-requests';
import type { Pace } from '../pace';
import type { RecordedHistory } from './recorded-history';
import { random } from '../random';

export interface RecordedAgentOptions {
  readonly name: string;
  readonly ns: string;
  readonly ids: readonly string[];
  readonly requests: NodeRequests;
  readonly choice: NodeChoice;
  readonly history: RecordedHistory;
  readonly pace: Pace;
  /** Whether the agent must start no new command; pending ones are completed. */
  readonly isStopping: () => boolean;
  /** Whether the cluster is gone, so that no request can succeed. */
  readonly isOver: () => boolean;
}

interface Guard {
  readonly key: string;
  readonly token: number;
}

interface AskedCommand {
  readonly what: string;
  readonly request: NodeRequest;
  readonly onResponse: (outcome: CommandOutcome) => void;
  /** Called if the command certainly had no effect. */
  readonly onNoEffect: () => void;
}

const LEASES = ['lease-1', 'lease-2'];
/** The shortest possible lifetimes, so that they end while a node hangs or a link is cut. */
const TTLS_SECONDS = [1, 1, 2, 3];
const KEYED_SHARE = 0.7;
/**
 * Shares of commands with an idempotency key that are sent again after a rejection without effect, or after a response.
 */
const RETRY_SHARE = 0.7;
const REPEAT_SHARE = 0.25;
/** Share of agents that ignore the loss of their lease and keep using it. */
const IGNORED_LOSS_SHARE = 0.3;
const OLD_TOKEN_SHARE = 0.15;
const REFUSED_PAUSE_MS = 20;

/**
 * A client that behaves like an AI agent. It takes leases and writes under them, even if they may have expired, changes
 * several objects at once with conditions, and repeats commands with an unknown outcome on another node under the same
 * idempotency key. The checkers of the simulator verify all responses.
 */
export class RecordedAgent {
  private asked = 0;
  /** Tokens received for each lease. */
  private readonly tokens = new Map<string, number[]>();
  /** Leases that the agent has lost or released. */
  private readonly notHeld = new Set<string>();

  constructor(private readonly options: RecordedAgentOptions) {}

  async run(): Promise<void> {
    const { name, history, pace, isStopping } = this.options;
    while (!isStopping()) {
      await this.act().catch((error: unknown) => history.addFault(`${name}: ${String(error)}`));
      await pace.turn();
    }
  }

  private act(): Promise<void> {
    const key = pick(LEASES);
    const token = this.someToken(key);
    const holds = token !== undefined && !this.notHeld.has(key);
    const dice = random();
    if (dice < 0.3) return this.write(this.someOperations());
    if (dice < 0.35) return this.readLease(key);
    if (token !== undefined && dice < (holds ? 0.8 : 0.5))
      return this.write(this.someOperations(), { key, token });
    if (holds && dice < 0.88) return this.lease({ action: 'renew', key, token, ttlMs: someTtlMs() });
    if (holds && dice < 0.94) return this.lease({ action: 'release', key, token });
    return this.lease({ action: 'acquire', key, ttlMs: someTtlMs() });
  }

  /** Returns one to three operations on different objects. */
  private someOperations(): readonly Operation[] {
    const { name, ids, history } = this.options;
    const first = Math.floor(random() * ids.length);
    return Array.from({ length: pick([1, 2, 2, 3]) }, (_, at): Operation => {
      const id = ids[(first + at) % ids.length] as string;
      const newest = history.newest.get(id);
      const onNewest = newest !== undefined && random() < 0.4 ? { ifMatch: newest as CommitSeq } : {};
      const dice = random();
      if (dice < 0.15) return { op: 'check', id, ...onNewest };
      if (dice < 0.25) return { op: 'delete', id, ...onNewest };
      const bodyJson = JSON.stringify(`${name}-${this.asked}`);
      const condition = random() < 0.05 ? { ifNoneMatch: true } : onNewest;
      return { op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [], ...condition };
    });
  }

  private write(operations: readonly Operation[], fence?: Guard): Promise<void> {
    const { name, ns, history } = this.options;
    const batch = `${name}-${++this.asked}`;
    const guard = fence && history.leases.call(name, { op: 'guard', ...fence });
    const parts = operations.flatMap((operation) => {
      const input = objectInput(operation, batch);
      return input === undefined ? [] : [history.objects.call(name, input)];
    });
    const withoutEffect = (): void => parts.forEach((handle) => history.withoutEffect.add(handle));
    const asked: AskedWrite = { ns, operations, knownBefore: history.highestObserved };
    return this.send({
      what: fence === undefined ? 'write' : 'fenced write',
      request: writeRequest(operations, fence),
      onResponse: (outcome) => {
        if (outcome.kind === 'done') {
          const { commitSeq } = outcome;
          parts.forEach((handle) => history.objects.complete(handle, { kind: 'ok', commitSeq }));
          for (const { op, id } of operations) if (op !== 'check') history.newest.set(id, commitSeq);
          if (guard !== undefined) history.leases.complete(guard, passedOutput(operations, outcome));
          history.acknowledgedAtMs.push(performance.now());
          return history.recordResponse({ who: batch, asked, outcome });
        }
        withoutEffect();
        if (outcome.code === 'fence_stale' && guard !== undefined && fence !== undefined) {
          if (fence.token === this.tokens.get(fence.key)?.at(-1)) this.lost(fence.key);
          return history.leases.complete(guard, { kind: 'fence_stale' });
        }
        if (guard !== undefined) history.leases.complete(guard, { kind: 'passed' });
        history.recordResponse({ who: batch, asked, outcome });
      },
      onNoEffect: withoutEffect,
    });
  }

  private lease(about: Pick<LeaseCommand, 'action' | 'key' | 'token' | 'ttlMs'>): Promise<void> {
    const { name, history } = this.options;
    const { action, key, token = 0, ttlMs = 0 } = about;
    this.asked++;
    const whose = { key, owner: name };
    const handle = history.leases.call(name, leaseInput({ ...about, owner: name }));
    const knownBefore = history.highestObserved;
    return this.send({
      what: action,
      request: {
        method: 'POST',
        path: `/lease/${action}`,
        body: {
          ...whose,
          ...(action !== 'acquire' && { token }),
          ...(action !== 'release' && { ttl: ttlMs / 1_000 }),
        },
      },
      onResponse: (outcome) => {
        const output = leaseOutput(outcome);
        history.leases.complete(handle, output);
        if (output.kind === 'lease_lost' && token === this.tokens.get(key)?.at(-1)) this.lost(key);
        if (output.kind === 'released') this.notHeld.add(key);
        if (action !== 'acquire' || output.kind !== 'held') return;
        if (output.token <= knownBefore)
          history.addFault(
            `${name} received token ${output.token}, which is not above the earlier position ${knownBefore}`,
          );
        history.observe(output.token);
        this.tokens.set(key, [...(this.tokens.get(key) ?? []), output.token]);
        this.notHeld.delete(key);
      },
      onNoEffect: () => history.withoutLease.add(handle),
    });
  }

  private lost(key: string): void {
    if (random() >= IGNORED_LOSS_SHARE) this.notHeld.add(key);
  }

  private async readLease(key: string): Promise<void> {
    const { name, history, choice } = this.options;
    const handle = history.leases.call(name, { op: 'read', key });
    const reply = await choice.send(
      (node) => this.reply(node, 'lease read', { method: 'GET', path: `/lease/${key}` }),
      (one) => typeof one !== 'string',
    );
    if (typeof reply === 'string') return;
    if (reply.status === 404) history.leases.complete(handle, leaseReadOutput({ kind: 'absent' }));
    if (reply.status === 200 && reply.json !== undefined)
      history.leases.complete(handle, leaseReadOutput({ kind: 'lease', lease: leaseOf(reply.json) }));
  }

  /** Returns a token of a lease, usually the newest one. */
  private someToken(key: string): number | undefined {
    const tokens = this.tokens.get(key) ?? [];
    return tokens.length > 0 && random() < OLD_TOKEN_SHARE ? pick(tokens) : tokens.at(-1);
  }

  /** Sends a command. With an idempotency key, it is repeated until there is a response, and sometimes once more. */
  private async send({ what, request, onResponse, onNoEffect }: AskedCommand): Promise<void> {
    const { name, choice, history, isOver } = this.options;
    const isKeyed = random() < KEYED_SHARE;
    const key: Record<string, string> = isKeyed ? { 'idempotency-key': `${name}-${this.asked}` } : {};
    const first = new FirstResponse();
    let isOpen = false;
    for (let isRepeated = true; isRepeated && !isOver();) {
      const outcome = await choice.send(
        async (node) => {
          const headers = { ...request.headers, ...key };
          const reply = await this.reply(node, what, { ...request, headers });
          return typeof reply === 'string' ? reply : commandOutcome(reply);
        },
        (one) => typeof one !== 'string',
      );
      if (typeof outcome === 'string') {
        isOpen ||= outcome === 'unknown';
        isRepeated = isKeyed && (outcome === 'unknown' || random() < RETRY_SHARE);
        await delay(REFUSED_PAUSE_MS);
        continue;
      }
      if (outcome.replayed === true) history.count('replayed response');
      const isFirst = !first.isKnown;
      const fault = first.faultOf(outcome);
      if (fault !== undefined) history.addFault(`${name}-${this.asked} ${fault}`);
      if (isFirst) onResponse(outcome);
      isRepeated = isKeyed && random() < REPEAT_SHARE;
    }
    if (!first.isKnown && !isOpen) onNoEffect();
  }

  private async reply(
    node: ClusterNode,
    what: string,
    request: NodeRequest,
  ): Promise<Reply | 'refused' | 'unknown'> {
    const { requests, history } = this.options;
    try {
      const reply = await requests.send(node, request);
      history.count(`${what} ${reply.status}`);
      history.observe(Number(reply.headers['x-commit-seq'] ?? 0));
      return reply;
    } catch (error) {
      const { code = 'broken' } = error as NodeJS.ErrnoException;
      history.count(`${what} ${code}`);
      return code === 'ECONNREFUSED' ? 'refused' : 'unknown';
    }
  }
}

/** Sends one operation through its own route, and several as a batch. */
function writeRequest(operations: readonly Operation[], fence: Guard | undefined): NodeRequest {
  const [only] = operations;
  const guards: Record<string, string> = fence
    ? { 'if-resource': fence.key, 'if-fence': String(fence.token) }
    : {};
  if (operations.length > 1 || only === undefined || only.op === 'check')
    return { method: 'POST', path: '/batch', headers: guards, body: { ops: operations.map(wireOperation) } };
  const { id, ifMatch, ifNoneMatch } = only;
  const headers = {
    ...guards,
    ...(ifMatch !== undefined && { 'if-match': `"${ifMatch}"` }),
    ...(ifNoneMatch === true && { 'if-none-match': '*' }),
  };
  const path = `/objects/${id}`;
  if (only.op !== 'put') return { method: 'DELETE', path, headers };
  return { method: 'PUT', path, headers, body: { body: JSON.parse(only.bodyJson) as unknown } };
}

function wireOperation(operation: Operation): object {
  const { op, id, ifMatch, ifNoneMatch } = operation;
  return {
    op,
    id,
    ...(op === 'put' && { body: JSON.parse(operation.bodyJson) as unknown }),
    ...(ifMatch !== undefined && { if_match: ifMatch }),
    ...(ifNoneMatch === true && { if_none_match: true }),
  };
}

function someTtlMs(): number {
  return pick(TTLS_SECONDS) * 1_000;
}
