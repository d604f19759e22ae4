import type { TrimCommand } from '#contracts';
import { type NamespaceRow, readNamespace } from '#state-machine';
import type { Directory } from '../../cluster/directory';
import type { Replica } from '../../group/replica';
import { HISTORY_LEVEL } from '../../protocol/levels';
import { Backlog } from '../reviews/backlog';
import type { Reviewer } from '../reviews/group-review';
import type { Reviews } from '../reviews/reviews';

/** Old changes after which counting starts in a namespace that no write has started it in, such as one of streams. */
const UNCOUNTED_CHANGES = 10_000;
/** Further namespaces wait in the backlog. */
const DUE_NAMESPACES = 1_024;
const STEP = { limit: 256, limitBytes: 4_194_304 } as const;

interface Progress extends Reviewer {
  /** Namespaces that exceed their bytes by a directory that may be outdated. */
  readonly found: Backlog;
  readonly due: Set<string>;
}

/** Finds the namespaces whose history exceeds its bytes. They take turns, so that a busy one delays no other. */
export class HistoryTrimming {
  private readonly progressOf: (replica: Replica) => Progress | undefined;

  constructor(
    private readonly directory: Pick<Directory, 'commandLevel' | 'settingsOf'>,
    private readonly defaultBytes: number,
    /** Resolves once the directory is current. */
    private readonly refreshed: () => Promise<void>,
    reviews: Reviews,
  ) {
    this.progressOf = reviews.register((): Progress => {
      const found = new Backlog();
      return {
        found,
        due: new Set(),
        review: (ns, row) => {
          if (row !== undefined && this.exceeds(ns, row)) found.add(ns);
        },
      };
    });
  }

  /** Makes the namespaces due that reviews have found in a group that this node leads. */
  async check(replica: Replica): Promise<void> {
    const progress = this.progressOf(replica);
    if (this.directory.commandLevel < HISTORY_LEVEL || progress === undefined) return;
    const { found, due } = progress;
    found.refill(replica.store);
    const exceeding = [...found.names].slice(0, DUE_NAMESPACES - due.size);
    // An outdated directory could lack a higher limit.
    if (exceeding.length > 0) await this.refreshed();
    for (const ns of exceeding) {
      found.names.delete(ns);
      due.add(ns);
    }
  }

  /** Returns the next command, which must be proposed at once. */
  due(replica: Replica): TrimCommand | undefined {
    const due = this.progressOf(replica)?.due ?? new Set<string>();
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
    return this.directory.settingsOf(ns)?.historyBytes ?? this.defaultBytes;
  }
}
