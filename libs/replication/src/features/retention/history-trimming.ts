import type { TrimCommand } from '#contracts';
import { type NamespaceRow, namespacesAfter, readNamespace } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Replica } from '../../group/replica';
import { HISTORY_LEVEL } from '../../protocol/levels';

/** Namespaces that one tick checks. */
const CHECKED_NAMESPACES = 256;
/** Old changes after which counting starts in a namespace that no write has started it in, such as one of streams. */
const UNCOUNTED_CHANGES = 10_000;
const STEP = { limit: 256, limitBytes: 4_194_304 } as const;

/** Finds the namespaces whose history exceeds its bytes. They take turns, so that a busy one delays no other. */
export class HistoryTrimming {
  private readonly progress = new WeakMap<Replica, { after: string; readonly due: Set<string> }>();

  constructor(
    private readonly directory: Pick<Directory, 'commandLevel' | 'namespaces'>,
    private readonly defaultBytes: number,
    /** Resolves once the directory is current. */
    private readonly refreshed: () => Promise<void>,
  ) {}

  /** Checks the next namespaces of a group that this node leads. */
  async check(replica: Replica): Promise<void> {
    if (this.directory.commandLevel < HISTORY_LEVEL || !replica.isReadyLeader) return;
    const progress = this.progress.get(replica) ?? { after: '', due: new Set<string>() };
    this.progress.set(replica, progress);
    const page = namespacesAfter(replica.store, progress.after, CHECKED_NAMESPACES);
    progress.after = page[CHECKED_NAMESPACES - 1]?.[0] ?? '';
    const exceeding = page.filter(([ns, row]) => this.exceeds(ns, row));
    // An outdated directory could lack a higher limit.
    if (exceeding.length > 0) await this.refreshed();
    for (const [ns] of exceeding) progress.due.add(ns);
  }

  /** Returns the next command, which must be proposed at once. */
  due(replica: Replica): TrimCommand | undefined {
    const due = this.progress.get(replica)?.due ?? new Set<string>();
    for (const ns of due) {
      due.delete(ns);
      const row = readNamespace(replica.store, ns);
      if (!row || !this.exceeds(ns, row) || !replica.proposals.accepts(ns)) continue;
      due.add(ns);
      // Trims a little more, or every write would need a command of its own.
      return { kind: 'trim', ns, retentionBytes: Math.floor(this.limitOf(ns) * 0.99), ...STEP };
    }
    return undefined;
  }

  private exceeds(
    ns: string,
    { historyBytes, changes, objects, commitSeq, trimmedThrough }: NamespaceRow,
  ): boolean {
    if (trimmedThrough === commitSeq) return false;
    return historyBytes === undefined
      ? changes - objects > UNCOUNTED_CHANGES
      : historyBytes > this.limitOf(ns);
  }

  private limitOf(ns: string): number {
    return this.directory.namespaces.get(ns)?.settings.historyBytes ?? this.defaultBytes;
  }
}
