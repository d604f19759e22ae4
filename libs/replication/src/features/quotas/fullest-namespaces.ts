import type { Usage } from '#state-machine';
import { type Quota, QUOTA_RESOURCES } from '../../cluster/documents';

const REPORTED_NAMESPACES = 100;
/** More than a report has, so that the others can replace those that shrink. */
const KEPT_NAMESPACES = 2 * REPORTED_NAMESPACES;
/** An emptier namespace is not worth reading all namespaces again. It returns with its next change. */
const NOTABLE_FULLNESS = 0.5;

export interface QuotaReport {
  readonly ns: string;
  readonly quota: Quota;
  readonly usage: Usage;
}

/** Keeps the namespaces that are closest to their quotas, among any number, in bounded memory. */
export class FullestNamespaces {
  private kept = new Map<string, QuotaReport>();
  /** No namespace that was dropped is fuller. */
  private droppedFullness = 0;

  /** `measureAll` must lead to a {@link set} for each namespace. */
  constructor(private readonly measureAll: () => void) {}

  set(report: QuotaReport): void {
    this.kept.set(report.ns, report);
    if (this.kept.size < 2 * KEPT_NAMESPACES) return;
    const sorted = fullestOf(this.kept.values(), KEPT_NAMESPACES + 1);
    this.droppedFullness = Math.max(this.droppedFullness, fullness(sorted.pop()!));
    this.kept = new Map(sorted.map((kept) => [kept.ns, kept]));
  }

  delete(ns: string): void {
    this.kept.delete(ns);
  }

  report(): readonly QuotaReport[] {
    const reports = fullestOf(this.kept.values());
    const last = reports[REPORTED_NAMESPACES - 1];
    const lacksFuller = last === undefined || fullness(last) < this.droppedFullness;
    if (lacksFuller && this.droppedFullness >= NOTABLE_FULLNESS) {
      this.droppedFullness = 0;
      this.measureAll();
    }
    return reports;
  }
}

/** Returns the fullest first. */
export function fullestOf(reports: Iterable<QuotaReport>, limit = REPORTED_NAMESPACES): QuotaReport[] {
  return Array.from(reports, (report) => ({ report, share: fullness(report) }))
    .sort((left, right) => right.share - left.share)
    .slice(0, limit)
    .map(({ report }) => report);
}

function fullness({ quota, usage }: QuotaReport): number {
  let share = 0;
  for (const resource of QUOTA_RESOURCES)
    share = Math.max(share, usage[resource] / Math.max(1, quota[resource] ?? Infinity));
  return share;
}
