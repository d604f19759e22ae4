import { stampCommand } from '#codec';
import { type CommandOutcome, type GroupId, RESERVED_NAMESPACE_PREFIX } from '#contracts';
import { type Digest, type Usage, UsageMeter } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import { type Quota, QUOTA_RESOURCES } from '../../cluster/documents';
import { moved } from '../../errors';
import type { Driver } from '../../group/driver';
import type { Replica } from '../../group/replica';
import { growsData } from '../../node/disk-space';
import type { Clock } from '../../ports';
import type { CombinedStreams } from '../streams/combined-streams';
import type { GrowingCommand } from './quota';
import { type Proposal, QuotaGate } from './quota-gate';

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
  readonly streams: CombinedStreams;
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
  /** A gate exists while writes of its namespace wait or are being committed. */
  private readonly gates = new WeakMap<Replica, Map<string, QuotaGate>>();
  private readonly written = new Set<string>();
  private reported: readonly QuotaReport[] = [];

  constructor(private readonly options: QuotasOptions) {}

  /** Whether a command must be proposed through {@link propose}. Deletions never are. */
  restricts(command: GrowingCommand): boolean {
    return this.quotaOf(command.ns) !== undefined && growsData(command);
  }

  /** Rejects like `Replica.propose`, and with `quota_exceeded` or `moved`. */
  propose(replica: Replica, proposal: Proposal): Promise<CommandOutcome> {
    const { ns } = proposal.command;
    const gates = this.gates.get(replica) ?? new Map<string, QuotaGate>();
    let gate = gates.get(ns);
    if (gate === undefined) {
      gate = new QuotaGate({
        ns,
        replica,
        turns: this.options.driver.pageTurns,
        digest: this.options.digest,
        quota: () => this.quotaOf(ns) ?? {},
        usage: () => this.usageOf(replica, ns),
        propose: (admitted) => this.proposeAdmitted(replica, admitted),
        onIdle: () => gates.delete(ns),
      });
      this.gates.set(replica, gates.set(ns, gate));
    }
    if (this.written.size < EXAMINED_NAMESPACES) this.written.add(ns);
    return gate.admit(proposal);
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
        .run('', deadlineMs, () => this.reportOf(ns))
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
    if (quota === undefined || replica?.mayWrite(ns) !== true) return undefined;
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

  private proposeAdmitted(
    replica: Replica,
    { command, bytes, deadlineMs }: Proposal,
  ): Promise<CommandOutcome> {
    if (!replica.mayWrite(command.ns)) return Promise.reject(moved());
    if (command.kind === 'streams') return this.options.streams.propose(replica, command, deadlineMs);
    stampCommand(bytes, this.options.clock.wallMs());
    return replica.propose(bytes, deadlineMs);
  }
}

function fullness({ quota, usage }: QuotaReport): number {
  return Math.max(...QUOTA_RESOURCES.map((one) => usage[one] / Math.max(1, quota[one] ?? Infinity)));
}
