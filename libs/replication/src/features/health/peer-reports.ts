import type { MemberId } from '#contracts';
import type { NodeStatus } from '../../protocol/node-status';

interface Report {
  status: NodeStatus | undefined;
  isRequested: boolean;
  hasFailed: boolean;
}

/** The newest status of some peers. Each is requested on its own, so that a silent node doesn't delay the others. */
export class PeerReports {
  private readonly reports = new Map<MemberId, Report>();

  constructor(private readonly ask: (member: MemberId) => Promise<NodeStatus | undefined>) {}

  /** Returns `undefined` before the first response, and after two failed requests in a row. */
  get(member: MemberId): NodeStatus | undefined {
    return this.reports.get(member)?.status;
  }

  /** Requests the status of these members again, and drops that of all others. */
  refresh(members: ReadonlySet<MemberId>): void {
    for (const member of this.reports.keys()) if (!members.has(member)) this.reports.delete(member);
    for (const member of members) {
      const report = this.reports.get(member) ?? { status: undefined, isRequested: false, hasFailed: false };
      this.reports.set(member, report);
      if (report.isRequested) continue;
      report.isRequested = true;
      void this.ask(member).then((status) => {
        if (status !== undefined || report.hasFailed) report.status = status;
        report.hasFailed = status === undefined;
        report.isRequested = false;
      });
    }
  }
}
