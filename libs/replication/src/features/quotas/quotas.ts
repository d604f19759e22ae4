import { stampCommand } from '#codec';
import { META_GROUP, RESERVED_NAMESPACE_PREFIX } from '#contracts';
import { type Digest, readNamespace, type Usage, UsageMeter } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Quota } from '../../cluster/documents';
import { encodeWithinLimit, growsData } from '../../group/command-rules';
import type { Driver } from '../../group/driver';
import type { NextStage, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { Reviewer } from '../reviews/group-review';
import type { Reviews } from '../reviews/reviews';
import { FullestNamespaces, fullestOf, type QuotaReport } from './fullest-namespaces';
import { exceedsAllowance } from './quota';
import { QuotaGate } from './quota-gate';

export interface QuotasOptions {
  /** Applies to each resource for which a namespace has no limit of its own. */
  readonly defaultQuota?: Quota | undefined;
  readonly directory: Pick<Directory, 'namespaces' | 'settingsOf'>;
  readonly driver: Driver;
  readonly reviews: Reviews;
  readonly digest: Digest;
}

interface UsageReviewer extends Reviewer {
  readonly fullest: FullestNamespaces;
}

/** Enforces and reports the quotas of the namespaces that this node leads. */
export class Quotas {
  private readonly meters = new WeakMap<Replica, UsageMeter>();
  private readonly reviewerOf: (replica: Replica) => UsageReviewer | undefined;

  constructor(private readonly options: QuotasOptions) {
    this.reviewerOf = options.reviews.register((replica, reviewAgain) =>
      this.newReviewer(replica, reviewAgain),
    );
  }

  /** Returns the stage that rejects a replica's proposals with `quota_exceeded`. Deletions pass it at once. */
  stage(replica: Replica): Stage {
    const { driver, digest } = this.options;
    // A gate exists while writes of its namespace wait or are being committed.
    const gates = new Map<string, QuotaGate>();
    const gateOf = (ns: string, propose: NextStage): QuotaGate => {
      const gate =
        gates.get(ns) ??
        new QuotaGate({
          ns,
          replica,
          turns: driver.pageTurns,
          digest,
          quota: () => this.quotaOf(ns) ?? {},
          usage: () => this.usageOf(replica, ns),
          propose,
          onIdle: () => gates.delete(ns),
        });
      gates.set(ns, gate);
      return gate;
    };
    return {
      admit: (proposal, next) => {
        const { command, bytes } = proposal;
        if (
          command.kind !== 'write' &&
          command.kind !== 'streams' &&
          command.kind !== 'calls' &&
          command.kind !== 'runs'
        )
          return undefined;
        const quota = this.quotaOf(command.ns);
        if (quota === undefined || !growsData(command)) return undefined;
        // A run that was accepted must be able to finish, or its effects would be repeated.
        if (
          command.kind === 'runs' &&
          (command.action.type === 'claim' || command.action.type === 'report')
        ) {
          const { ns, action } = command;
          const usage = this.usageOf(replica, ns);
          if (action.type !== 'report' || !usage || !exceedsAllowance(quota, usage)) return undefined;
          return next({
            ...proposal,
            command: { ...command, action: { ...action, isFull: true } },
            bytes: undefined,
          });
        }
        // A dry run decides by the time in the bytes, which must be the leader's.
        if (bytes !== undefined) stampCommand(bytes, replica.time.nowMs());
        const encoded = bytes ?? encodeWithinLimit(command, replica.time.nowMs());
        return gateOf(command.ns, next).admit({ ...proposal, command, bytes: encoded });
      },
    };
  }

  /** Returns the namespaces that are closest to their quotas. */
  report(): readonly QuotaReport[] {
    const { driver, reviews } = this.options;
    reviews.tick();
    return fullestOf(
      [...driver.all()].flatMap((replica) => this.reviewerOf(replica)?.fullest.report() ?? []),
    );
  }

  private newReviewer(replica: Replica, reviewAgain: (name: string) => void): UsageReviewer {
    const fullest = new FullestNamespaces(() => reviewAgain('*'));
    return {
      fullest,
      review: (ns, row) => {
        const exists = row !== undefined || this.options.directory.namespaces.get(ns)?.dropped === false;
        // The meta group counts as the owner of every name.
        const isServed = replica.group !== META_GROUP && replica.ownership.stateOf(ns) === 'owned';
        const quota = exists && isServed ? this.quotaOf(ns) : undefined;
        if (quota === undefined) return fullest.delete(ns);
        const usage = this.meterOf(replica).read(replica.reader, row);
        if (usage === undefined) reviewAgain(ns);
        else fullest.set({ ns, quota, usage });
      },
    };
  }

  private quotaOf(ns: string): Quota | undefined {
    const { directory, defaultQuota } = this.options;
    const own = directory.settingsOf(ns)?.quota;
    if (own !== undefined) return { ...defaultQuota, ...own };
    return defaultQuota && !ns.startsWith(RESERVED_NAMESPACE_PREFIX) ? defaultQuota : undefined;
  }

  private usageOf(replica: Replica, ns: string): Usage | undefined {
    return this.meterOf(replica).read(replica.reader, readNamespace(replica.reader, ns));
  }

  private meterOf(replica: Replica): UsageMeter {
    return this.meters.get(replica) ?? this.newMeter(replica);
  }

  private newMeter(replica: Replica): UsageMeter {
    const meter = new UsageMeter();
    this.meters.set(replica, meter);
    replica.follow({
      willWrite: (writes) => meter.willWrite(replica.reader, writes),
      wrote: () => meter.wrote(),
      lost: () => this.meters.delete(replica),
    });
    return meter;
  }
}
