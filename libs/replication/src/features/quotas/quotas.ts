import { stampCommand } from '#codec';
import { type GroupId, RESERVED_NAMESPACE_PREFIX } from '#contracts';
import { type Digest, type Usage, UsageMeter } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { type Quota, QUOTA_RESOURCES } from '../../cluster/documents';
import { encodeWithinLimit, growsData } from '../../group/command-rules';
import type { Driver } from '../../group/driver';
import type { NextStage, Stage } from '../../group/proposals';
import type { Replica } from '../../group/replica';
import type { Clock } from '../../ports';
import { exceedsAllowance } from './quota';
import { QuotaGate } from './quota-gate';

/** A report examines this many recently written namespaces, and as many configured ones. It contains the fullest. */
const EXAMINED_NAMESPACES = 1_000;
const REPORTED_NAMESPACES = 100;
const REPORT_TIMEOUT_MS = 2_000;

export interface QuotasOptions {
  /** Applies to each resource for which a namespace has no limit of its own. */
  readonly defaultQuota?: Quota | undefined;
  readonly directory: Pick<Directory, 'namespaces'>;
  readonly groupOf: (ns: string) => GroupId;
  readonly driver: Driver;

  readonly clock: Clock;
  readonly digest: Digest;
}

export interface QuotaReport {
  readonly ns: string;
  readonly quota: Quota;
  readonly usage: Usage;
}

/** Enforces and reports the quotas of the namespaces that this node leads. */
export class Quotas {
  private readonly meters = new WeakMap<Replica, UsageMeter>();
  private readonly written = new Set<string>();
  private reported: readonly QuotaReport[] = [];

  constructor(private readonly options: QuotasOptions) {}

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
        if (command.kind === 'runs' && command.action.type !== 'send') {
          const { ns, action } = command;
          const usage = this.usageOf(replica, ns);
          if (action.type !== 'report' || !usage || !exceedsAllowance(quota, usage)) return undefined;
          return next({
            ...proposal,
            command: { ...command, action: { ...action, isFull: true } },
            bytes: undefined,
          });
        }
        if (this.written.size < EXAMINED_NAMESPACES) this.written.add(command.ns);
        // A dry run decides by the time in the bytes, which must be the leader's.
        if (bytes !== undefined) stampCommand(bytes, replica.time.nowMs());
        const encoded = bytes ?? encodeWithinLimit(command, replica.time.nowMs());
        return gateOf(command.ns, next).admit({ ...proposal, command, bytes: encoded });
      },
    };
  }

  /** Returns the namespaces that are closest to their quotas. */
  async report(): Promise<readonly QuotaReport[]> {
    const { directory, driver, clock } = this.options;
    const configured = [...directory.namespaces.values()].filter(({ settings }) => settings.quota);
    const known = [...this.reported, ...configured.slice(0, EXAMINED_NAMESPACES)].map(({ ns }) => ns);
    const names = [...new Set([...known, ...this.written])];
    const deadlineMs = clock.monotonicMs() + REPORT_TIMEOUT_MS;
    // All in the same queue, so that a report takes the share of one namespace.
    const reports: QuotaReport[] = [];
    for (const ns of names) {
      const report = await driver.pageTurns
        .read({ ns: '' }, deadlineMs, () => this.reportOf(ns))
        .catch(() => undefined);
      if (report) reports.push(report);
      if (clock.monotonicMs() >= deadlineMs) break;
    }
    for (const ns of names) this.written.delete(ns);
    reports.sort((left, right) => fullness(right) - fullness(left));
    return (this.reported = reports.slice(0, REPORTED_NAMESPACES));
  }

  private reportOf(ns: string): QuotaReport | undefined {
    const replica = this.options.driver.get(this.options.groupOf(ns));
    const quota = this.quotaOf(ns);
    if (quota === undefined || replica?.proposals.accepts(ns) !== true) return undefined;
    const usage = this.usageOf(replica, ns);
    return usage && { ns, quota, usage };
  }

  private quotaOf(ns: string): Quota | undefined {
    const { directory, defaultQuota } = this.options;
    const own = directory.namespaces.get(ns)?.settings.quota;
    if (own !== undefined) return { ...defaultQuota, ...own };
    return defaultQuota && !ns.startsWith(RESERVED_NAMESPACE_PREFIX) ? defaultQuota : undefined;
  }

  private usageOf(replica: Replica, ns: string): Usage | undefined {
    return (this.meters.get(replica) ?? this.newMeter(replica)).read(replica.reader, ns);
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

function fullness({ quota, usage }: QuotaReport): number {
  return Math.max(...QUOTA_RESOURCES.map((one) => usage[one] / Math.max(1, quota[one] ?? Infinity)));
}
