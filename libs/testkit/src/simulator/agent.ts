import type { CommandOutcome, CommitSeq, LeaseCommand, Operation, WriteCommand } from '#contracts';
import type { HistoryRecorder } from '../linearizability/history';
import type { LeaseInput, LeaseOutput } from '../linearizability/models/lease-model';
import type { ObjectInput, ObjectOutput } from '../linearizability/models/object-model';
import { bodyJsonOf, someTtl } from './bodies';
import { Caller, type CallerOptions } from './caller';
import { type AskedWrite, faultOfDone, faultOfRefusal, objectInput } from './decided-writes';
import { SimulationFailure } from './failure';
import { leaseInput, leaseOutput, leaseReadOutput, passedOutput } from './lease-outputs';
import { RepeatedCommand, type CommandRequest } from './repeated-command';
import { OBJECTS } from './world';

export interface AgentOptions extends CallerOptions {
  readonly objects: HistoryRecorder<ObjectInput, ObjectOutput>;
  readonly leases: HistoryRecorder<LeaseInput, LeaseOutput>;
  readonly thinkMs: number;
}

const IDS = ['a', 'b', 'c', 'd'];
const LEASES = ['lease-1', 'lease-2'];
/** Short enough to expire while a node is paused, links are cut, or the agent waits. */
const LEASE_TTLS_MS = [80, 300, 1_200];
const KEYED_SHARE = 0.6;
/** Share of lost leases that an agent continues to use as if it still held them. */
const IGNORED_LOSS_SHARE = 0.3;
const OLD_TOKEN_SHARE = 0.15;

interface Guard {
  readonly key: string;
  readonly token: number;
}

type Done = Extract<CommandOutcome, { kind: 'done' }>;

/**
 * A client that behaves like an AI agent. It acquires leases and writes under them, even if they may have expired. It
 * changes several objects at once with conditions. If the outcome of a command is unknown, it sends the command again
 * to another node with the same idempotency key.
 */
export class Agent {
  private readonly caller: Caller;
  private stopped = false;
  private commandCount = 0;
  /** The fencing tokens that the agent received for each lease. */
  private readonly tokens = new Map<string, number[]>();
  /** Leases that the agent has released or treats as lost. */
  private readonly endedLeases = new Set<string>();

  constructor(private readonly options: AgentOptions) {
    this.caller = new Caller(options);
  }

  start(): void {
    this.next();
  }

  stop(): void {
    this.stopped = true;
  }

  private next(): void {
    const { world, random, thinkMs, name } = this.options;
    if (this.stopped) return;
    world.scheduler.after(random.between(0, 2 * thinkMs), `${name} begins`, () => this.begin());
  }

  private begin(): void {
    const { random } = this.options;
    if (this.stopped) return;
    const key = random.pick(LEASES);
    const token = this.someToken(key);
    const holds = token !== undefined && !this.endedLeases.has(key);
    const dice = random.below(100);
    if (dice < 10) this.send(this.write(this.someOperations()));
    else if (dice < 20) this.share(token === undefined ? undefined : { key, token });
    else if (dice < 27) this.readLease(key);
    else if (token !== undefined && (holds ? dice < 75 : dice < 40))
      this.send(this.write(this.someOperations(), { key, token }));
    else if (holds && dice < 85) this.lease({ action: 'renew', key, token, ttlMs: this.someTtlMs() });
    else if (holds && dice < 93) this.lease({ action: 'release', key, token });
    else this.lease({ action: 'acquire', key, ttlMs: this.someTtlMs() });
  }

  /** Returns operations on one to three different objects. */
  private someOperations(): readonly Operation[] {
    const { world, random, name, tally } = this.options;
    const count = random.pick([1, 2, 2, 3]);
    const first = random.below(IDS.length);
    return Array.from({ length: count }, (_, at): Operation => {
      const id = IDS[(first + at) % IDS.length] as string;
      const newest = tally.newest.get(id);
      const onNewest = newest !== undefined && random.chance(0.4) ? { ifMatch: newest as CommitSeq } : {};
      const dice = random.below(100);
      if (dice < 20) return { op: 'check', id, ...onNewest };
      if (dice < 35) return { op: 'delete', id, ...onNewest };
      const bodyJson = bodyJsonOf(name, this.commandCount);
      const condition = random.chance(0.05) ? { ifNoneMatch: true } : onNewest;
      const ttl = someTtl(world, random);
      return {
        op: 'put',
        id,
        type: 'thing',
        bodyJson,
        tags: { by: name },
        parents: [],
        ...condition,
        ...ttl,
      };
    });
  }

  /** Sends independent writes in one request. Some of them may have the fence. */
  private share(fence: Guard | undefined): void {
    const { random } = this.options;
    const writes = Array.from({ length: 2 + random.below(2) }, () =>
      this.write(this.someOperations(), random.chance(0.3) ? fence : undefined),
    );
    this.send({
      command: { kind: 'calls', ns: OBJECTS, calls: writes.map(({ command }) => command) },
      what: `share ${writes.map(({ what }) => what).join('; ')}`,
      onResponse: (outcome) =>
        writes.forEach((write, at) => {
          const result = outcome.kind === 'done' ? outcome.results[at] : undefined;
          if (result?.kind !== 'call' || result.outcome.kind === 'skipped')
            throw new SimulationFailure(`${write.what} has no outcome in its shared request`);
          write.onResponse(result.outcome);
        }),
      onRejected: () => writes.forEach((write) => write.onRejected()),
    });
  }

  /** Records the start of a write, and returns the request for it. */
  private write(
    operations: readonly Operation[],
    fence?: Guard,
  ): CommandRequest & { readonly command: WriteCommand } {
    const { world, objects, leases, tally, name } = this.options;
    const batch = ++this.commandCount;
    const guard = fence && leases.call(name, { op: 'guard', ...fence });
    const parts = operations.flatMap((operation) => {
      const input = objectInput(operation, `${name}-${batch}`);
      return input === undefined ? [] : [objects.call(name, input)];
    });
    const withoutEffect = (): void => parts.forEach((handle) => tally.withoutEffect.add(handle));
    const request: AskedWrite = { ns: OBJECTS, operations, knownBefore: tally.highestSeen };
    const check = (fault: () => string | undefined): void =>
      world.afterStep(() => {
        const found = fault();
        if (found !== undefined) throw new SimulationFailure(`write ${batch} of ${name}: ${found}`);
      });
    tally.writes++;
    return {
      command: { kind: 'write', ns: OBJECTS, operations, ...(fence && { fence }) },
      what: `write ${batch}: ${operations.map(describeOperation).join(', ')}${fence ? ` under ${fence.key} ${fence.token}` : ''}`,
      onResponse: (outcome) => {
        if (outcome.kind === 'done') {
          const { commitSeq } = outcome;
          parts.forEach((handle) => objects.complete(handle, { kind: 'ok', commitSeq }));
          this.onWritten(operations, outcome);
          if (guard !== undefined) leases.complete(guard, passedOutput(operations, outcome));
          if (guard !== undefined) tally.guarded++;
          return check(() => faultOfDone(world.decided, request, outcome));
        }
        withoutEffect();
        if (outcome.code === 'fence_stale' && guard !== undefined && fence !== undefined) {
          tally.fenced++;
          if (fence.token === this.tokens.get(fence.key)?.at(-1)) this.onLeaseLost(fence.key);
          return leases.complete(guard, { kind: 'fence_stale' });
        }
        if (guard !== undefined) leases.complete(guard, { kind: 'passed' });
        check(() => faultOfRefusal(world.decided, request, outcome));
      },
      onRejected: withoutEffect,
    };
  }

  private onWritten(operations: readonly Operation[], { commitSeq }: Done): void {
    const { tally } = this.options;
    tally.observe(commitSeq);
    for (const { op, id } of operations) if (op !== 'check') tally.newest.set(id, commitSeq);
  }

  private lease(about: Pick<LeaseCommand, 'action' | 'key' | 'token' | 'ttlMs'>): void {
    const { leases, tally, name } = this.options;
    const { action, key, token = 0, ttlMs = 0 } = about;
    this.commandCount++;
    const handle = leases.call(name, leaseInput({ ...about, owner: name }));
    const knownBefore = tally.highestSeen;
    this.send({
      command: { kind: 'lease', ns: OBJECTS, owner: name, ...about },
      what: `${action} ${key}${token === 0 ? '' : ` under ${token}`}${ttlMs === 0 ? '' : ` for ${ttlMs}`}`,
      onResponse: (outcome) => {
        const output = leaseOutput(outcome);
        leases.complete(handle, output);
        if (output.kind === 'lease_lost' && output.holder === undefined) tally.ranOut++;
        if (output.kind === 'lease_lost' && token === this.tokens.get(key)?.at(-1)) this.onLeaseLost(key);
        if (output.kind === 'released') this.endedLeases.add(key);
        if (action !== 'acquire' || output.kind !== 'held') return;
        if (output.token <= knownBefore)
          throw new SimulationFailure(
            `${name} got token ${output.token}, but a client had already seen position ${knownBefore}`,
          );
        tally.leases++;
        tally.observe(output.token);
        this.tokens.set(key, [...(this.tokens.get(key) ?? []), output.token]);
        this.endedLeases.delete(key);
      },
      onRejected: () => tally.withoutLease.add(handle),
    });
  }

  private onLeaseLost(key: string): void {
    if (!this.options.random.chance(IGNORED_LOSS_SHARE)) this.endedLeases.add(key);
  }

  private readLease(key: string): void {
    const { world, leases, tally, random, name } = this.options;
    const host = random.pick([...world.hosts.values()]);
    if (!host.isUp) return this.next();
    const handle = leases.call(name, { op: 'read', key });
    const request = { kind: 'lease' as const, ns: OBJECTS, key };
    const consistency = { kind: 'linearizable' as const };
    tally.reads++;
    this.caller.ask(
      host,
      `read ${key}`,
      (timeoutMs) => host.node!.engine.read(request, { consistency, timeoutMs }),
      {
        onResponse: ({ outcome }) => {
          const output = leaseReadOutput(outcome);
          leases.complete(handle, output);
          return JSON.stringify(output);
        },
        onRejected: () => undefined,
        onUnknown: () => undefined,
        onEnd: () => this.next(),
      },
    );
  }

  /** Returns a token of a lease, usually the newest one. */
  private someToken(key: string): number | undefined {
    const { random } = this.options;
    const tokens = this.tokens.get(key) ?? [];
    return tokens.length > 0 && random.chance(OLD_TOKEN_SHARE) ? random.pick(tokens) : tokens.at(-1);
  }

  private someTtlMs(): number {
    return this.options.random.pick(LEASE_TTLS_MS);
  }

  private send(request: CommandRequest): void {
    const { random, name } = this.options;
    const key = `${name}-${this.commandCount}`;
    const isKeyed = random.chance(KEYED_SHARE);
    const command = isKeyed
      ? { ...request.command, idempotency: { key, fingerprint: key } }
      : request.command;
    const isStopped = (): boolean => this.stopped;
    new RepeatedCommand(
      { ...this.options, caller: this.caller, isStopped, onEnd: () => this.next() },
      {
        ...request,
        command,
      },
    ).send();
  }
}

function describeOperation({ op, id, ifMatch, ifNoneMatch }: Operation): string {
  const condition = ifMatch === undefined ? (ifNoneMatch === true ? ' if absent' : '') : ` if at ${ifMatch}`;
  return `${op} ${id}${condition}`;
}
