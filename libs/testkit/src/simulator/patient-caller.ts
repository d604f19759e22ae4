import { type ErrorCode, StateError } from '#contracts';
import type { Engine } from '#replication';
import type { SeededStream } from './random';
import type { World } from './world';

export type Request<Result> = (engine: Engine, limit: { readonly timeoutMs: number }) => Promise<Result>;

export interface Tries<Result> {
  /** The response to the last try. */
  readonly last: Result | StateError;
  /** Whether a try got no response. It may still take effect. */
  readonly hasUnknown: boolean;
}

const STEP_TIMEOUTS_MS = [200, 600];
const PATIENCE_MS = 1_000;
/** Errors after which a client tries again, at any node. */
const PASSING: ReadonlySet<ErrorCode> = new Set([
  'timeout',
  'no_leader',
  'overloaded',
  'storage_full',
  'draining',
  'not_ready',
  'region_not_allowed',
]);

/** Sends requests that consist of several steps, and so have no deadline that a `Caller` could check. */
export class PatientCaller {
  constructor(
    private readonly world: World,
    private readonly random: SeededStream,
    private readonly name: string,
    private readonly patienceMs = PATIENCE_MS,
  ) {}

  /** Sends a request to one node. Without a response in time, resolves with `timeout` while the node may continue. */
  once<Result>(what: string, request: Request<Result>): Promise<Result | StateError> {
    const { world, random, name } = this;
    const up = [...world.hosts.values()].filter(({ isUp }) => isUp);
    if (up.length === 0) return Promise.resolve(new StateError('no_leader', 'no node is up'));
    const { member, node, life } = random.pick(up);
    world.note(`${name} sends to node ${member}: ${what}`);
    return new Promise((resolve) => {
      const cancel = world.scheduler.after(this.patienceMs, `${name} stops waiting`, () =>
        resolve(new StateError('timeout', 'no response')),
      );
      const receive = (response: Result | StateError): void => {
        if (life?.alive !== true) return;
        world.note(`${name} receives for ${what}: ${response instanceof StateError ? response.code : 'ok'}`);
        cancel();
        // The rules need the decided history of this step.
        world.afterStep(() => resolve(response));
      };
      request(node!.engine, { timeoutMs: random.pick(STEP_TIMEOUTS_MS) }).then(receive, (error: unknown) => {
        if (error instanceof StateError) receive(error);
        else if (life?.alive === true) world.broken(error);
      });
    });
  }

  /** Repeats a request until it succeeds or fails for good. `afterFailure` runs between the tries. */
  async repeat<Result>(
    what: string,
    request: Request<Result>,
    afterFailure?: (hasUnknown: boolean) => Promise<void>,
  ): Promise<Tries<Result>> {
    let hasUnknown = false;
    for (;;) {
      const last = await this.once(what, request);
      if (!(last instanceof StateError) || !PASSING.has(last.code)) return { last, hasUnknown };
      hasUnknown ||= last.code === 'timeout';
      await afterFailure?.(hasUnknown);
      await this.pause(last.code === 'region_not_allowed' ? 2 : 40);
    }
  }

  /** Like {@link repeat}, for a request that must not fail for good. */
  async untilDone<Result>(what: string, request: Request<Result>): Promise<Result> {
    const { last } = await this.repeat(what, request);
    if (last instanceof StateError) throw last;
    return last;
  }

  pause(meanMs: number): Promise<void> {
    const { world, random, name } = this;
    return new Promise((resolve) => {
      world.scheduler.after(random.between(1, 2 * meanMs), `${name} continues`, resolve);
    });
  }
}
