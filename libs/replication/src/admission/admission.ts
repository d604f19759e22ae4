import type { Command, CommandOutcome, GroupId } from '#contracts';
import type { StateReader } from '#state-machine';
import type { Clock } from '../ports';
import { costOfCommand } from './command-cost';
import { type Commit, CommitWindow } from './commit-window';
import { HeavyCallers } from './heavy-callers';
import type { QueueOptions, WaitObserver } from './waiting-room';

/** A client's command, and the replica of its group on this node, if there is one. */
export interface AdmittedCommand extends Pick<Commit<CommandOutcome>, 'commit' | 'applied'> {
  readonly command: Command & { readonly ns: string };
  readonly subject?: string | undefined;
  readonly deadlineMs: number;
  readonly group: GroupId;
  readonly state: StateReader | undefined;
}

/** The admission control of a node (docs/adr/0190-admission.md): decides when its clients' commands run. */
export class Admission implements QueueOptions {
  readonly observer: WaitObserver;
  readonly heavyCallers: HeavyCallers;
  private readonly windows = new Map<GroupId, Record<'log' | 'leases', CommitWindow>>();

  constructor(
    readonly clock: Clock,
    metrics: WaitObserver | undefined,
  ) {
    const heavyCallers = (this.heavyCallers = new HeavyCallers(clock));
    this.observer = {
      waited: (queue, work, waitedMs) => {
        heavyCallers.waited(work, waitedMs);
        metrics?.waited(queue, work, waitedMs);
      },
      refused: (queue, work) => {
        heavyCallers.refused(work);
        metrics?.refused(queue, work);
      },
    };
  }

  /**
   * Starts a command once its group has room. Renewals and releases of leases have a
   * window of their own, so they never wait in front of the log for data.
   */
  admit(admitted: AdmittedCommand): Promise<CommandOutcome> {
    const { command, subject, deadlineMs, group, state, commit, applied } = admitted;
    let windows = this.windows.get(group);
    if (windows === undefined) {
      windows = { log: new CommitWindow('log', this), leases: new CommitWindow('leases', this) };
      this.windows.set(group, windows);
    }
    const window = command.kind === 'lease' && command.action !== 'acquire' ? windows.leases : windows.log;
    const caller = { ns: command.ns, subject };
    return window.admit({ caller, costMs: costOfCommand(command, state), commit, applied }, deadlineMs);
  }

  /** The commands of an earlier leader may stay undecided for long, and its times say nothing about the next one. */
  forget(group: GroupId): void {
    const windows = this.windows.get(group);
    this.windows.delete(group);
    windows?.leases.release();
    windows?.log.release();
  }
}
