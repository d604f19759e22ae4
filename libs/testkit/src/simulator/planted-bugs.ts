import { readFileSync } from 'node:fs';
import Module from 'node:module';
import path from 'node:path';

/** Bugs of the simulated machines and clients. The simulator itself has a branch for each. */
const HOST_BUGS = [
  /** The log drops some of the terms and votes that it reports as durable. */
  'loseHardState',
  /** The server omits one of a watcher's chunks. */
  'skipWatchChunk',
  /** A node whose disk was emptied returns under its old identity, as if it had never started. */
  'emptiedDisk',
  /** One replica applies commands differently from the others. */
  'divergentState',
  /** A node that was removed while it was down doesn't check whether it was removed. */
  'untoldRemoval',
  /** The clock of a leader with a lease is far slower than the documented bound. */
  'driftBeyondBound',
] as const;

/** Replaces a text that occurs exactly once in a compiled file of `libs/`. */
type Patch = readonly [file: string, text: string, replacement: string];

/** Bugs of the product, as patches, so that the product has no branches for them. */
const PRODUCT_BUGS = {
  /** Followers acknowledge entries that aren't durable. */
  ackBeforeSync: [
    ['raft/src/replication.js', 'const waiting = core.messagesAfterDurable;', 'return core.send(response);'],
  ],
  /** Votes aren't stored, so a node may vote again after a crash. */
  voteTwice: [
    ['raft/src/election.js', 'if (!voteIsDurable)', 'if (false)'],
    ['raft/src/raw-node.js', 'hardState = this.hardState;', 'hardState = { ...this.hardState, vote: 0 };'],
  ],
  /** Leaders commit entries of older terms by counting replicas. */
  commitOlderTerm: [['raft/src/replication.js', 'core.log.term(committed) !== core.term', 'false']],
  /** Leaders commit in a joint configuration with a majority of the new voters only. */
  commitWithNewVoters: [['raft/src/quorum.js', 'if (voters.outgoing.size === 0)', 'if (true)']],
  /** Nodes apply committed entries that aren't durable in their own log. */
  applyBeyondDurable: [
    ['raft/src/raw-node.js', 'Math.min(log.committed, log.durability.index)', 'log.committed'],
  ],
  /** Replaced entries still count as durable. */
  forgetTruncation: [['raft/src/log.js', 'index < this.unstable.offset', 'false']],
  /** Leaders serve reads before they have committed an entry of their term. */
  readIndexSkipTermCheck: [['raft/src/read-index.js', 'core.hasCommittedInTerm())', 'true)']],
  /** Leaders always assume that their lease is valid, even after a pause. */
  skipLeaseCheckAfterPause: [['raft/src/read-index.js', 'if (isLeased)', 'if (core.hasCommittedInTerm())']],
  /** The leader's lease lasts three times as long as the promises of its voters. */
  longLease: [['replication/src/group/leader-lease.js', 'LEASE_SHARE = 0.8', 'LEASE_SHARE = 3']],
  /** Followers acknowledge one entry more than an installed snapshot includes. */
  snapshotIndexOffByOne: [
    ['raft/src/snapshot.js', 'response.index = snapshot.index;', 'response.index = snapshot.index + 1;'],
  ],
  /** A member whose log was corrupt votes by the entries that it has left. */
  voteWithLostEntries: [['replication/src/group/lost-entries.js', '!isBehind(last, this.needed)', 'true']],
  /** A member follows the steps of its own wall clock. */
  stepAlone: [
    [
      'replication/src/cluster/trusted-clock.js',
      'Math.floor(this.elapsedMs() + this.offsetMs)',
      'this.options.clock.wallMs()',
    ],
  ],
  /** No node compares its replicas with their peers, so a slow disk or a broken link stays in the way. */
  ignoreHealth: [
    ['replication/src/features/health/health-part.js', 'monitor.tick(housekeepingMs)', 'void 0'],
  ],
  /** A repeated command with the same idempotency key runs again. */
  replayIdempotentTwice: [
    [
      'state-machine/src/apply-batch.js',
      'return (0, idempotency_1.recordedOutcome)(state, command, tsMs) ??',
      'if ((0, idempotency_1.recordedOutcome)(state, command, tsMs)) { const { outcome, changes } = yield* steps; ' +
        'return { outcome: { ...outcome, replayed: true }, changes }; } return',
    ],
  ],
  /** Fencing tokens are counted per lease, so they start over after it was released or has expired. */
  fenceGoesBack: [
    ['state-machine/src/leases/apply-lease.js', 'token: position,', 'token: (held?.token ?? 0) + 1,'],
  ],
  /** A write with the fencing token of an expired lease passes, until the lease is removed or acquired again. */
  passExpiredFence: [['state-machine/src/objects/apply-write.js', '(fence.key), tsMs);', '(fence.key), 0);']],
  /** Claims return objects that another client has leased. */
  claimLeased: [
    [
      'state-machine/src/leases/apply-claim.js',
      '!(0, lease_row_1.heldLease)(rows, number, id, tsMs)',
      'true',
    ],
    ['state-machine/src/leases/free-objects.js', '(reader, ns, id, nowMs) !== undefined', ' === undefined'],
  ],
  /** Leases expire by the clock of the proposing leader, not by the time of the log, which never decreases. */
  leaseByProposersClock: [
    ['replication/src/group/log-time.js', 'Math.max(timeMs, this.clock.nowMs())', 'this.clock.nowMs()'],
    [
      'state-machine/src/apply-batch.js',
      'applyLease)(state, view, tsMs)',
      'applyLease)(state, view, view.tsMs)',
    ],
  ],
  /** Replacing an object leaves the rows of its old version in field indexes. */
  leaveReplacedFieldRow: [
    ['state-machine/src/rows/field-rows.js', 'if (was !== undefined)', 'if (was !== undefined && !after)'],
  ],
  /** A new index is ready after the first step of its build. */
  readyAfterOneStep: [['state-machine/src/fields/apply-indexes.js', 'const reached = through;', 'break;']],
  /** Groups start, and their bytes are sent, as if no region was pinned. */
  ignorePin: [
    ['replication/src/cluster/placement.js', 'regions?.includes(region) ?? true', 'true'],
    ['replication/src/cluster/region-policy.js', 'if (regions === undefined)', 'if (true)'],
  ],
  /** The new group serves a namespace without the rows that were written during the copy. */
  skipLastRows: [
    ['replication/src/features/moves/arrivals.js', 'await this.isPossible(() => copy.rest())', 'true'],
  ],
  /** Old history is also removed while a namespace is being copied. */
  tendFrozen: [
    ['replication/src/group/proposals.js', 'ownership.hasUnserved(store) || this.leaving.size > 0', 'false'],
  ],
  /** The later pieces of a fork are copied from the present, not from its position. */
  forkFromPresent: [
    [
      'replication/src/features/forks/fork-builder.js',
      'cursor, ...source }',
      'cursor, ...source, seq: cursor ? 2 ** 40 : source.seq }',
    ],
  ],
  /** A merge replaces an object that was written after its comparison. */
  mergeUnconditionally: [
    [
      'replication/src/features/forks/merge-plan.js',
      'undefined : replaced.commit_seq',
      'undefined : undefined',
    ],
  ],
  /** A merge has no idempotency record. */
  mergeWithoutRecord: [
    [
      'replication/src/features/forks/merge.js',
      'ns, idempotency, fence, provenance, ...plan',
      'ns, fence, provenance, ...plan',
    ],
  ],
  /** A repeated report of a worker is applied again. */
  reportTwice: [['state-machine/src/runs/report.js', 'eventsJson, producer)', 'eventsJson)']],
  /** Merges, erasures and direct writes leave the queues of runs as they are. */
  leaveQueues: [['state-machine/src/runs/repair.js', 'yield* continueRepair(threads, owed);', ';']],
  /** The pin of a prefix counts as active while the files of other regions still have its data. */
  activeBeforeErased: [
    ['replication/src/features/namespaces/namespace-views.js', 'purges.length > 0', 'false'],
  ],
  /** Idle handlers continue although their namespace has reached `max_running`. */
  wakeBeyondLimit: [
    ['state-machine/src/runs/running-limit.js', 'this.free-- + (this.abandoned ?? 0) > 0', 'true'],
  ],
  /** The run of a dead worker fills `max_running`, and no worker gets it. */
  starveAtLimit: [
    ['replication/src/features/claims/tenant-runs.js', '!this.isServed || this.room > 0', 'true'],
  ],
  /** A take returns a message without finishing it. */
  leaveTakenMessage: [
    [
      'state-machine/src/runs/messages.js',
      'taken.set(message.id, json);',
      'taken.set(message.id, json); continue;',
    ],
  ],
  /** The cursor of a throttled trigger passes the change whose run it has not sent. */
  passUnsentChange: [
    [
      'state-machine/src/triggers/firings.js',
      'cause && !this.send(cause)',
      'cause && !this.send(cause) && false',
    ],
  ],
  /** The writes of a rewind fire triggers. */
  fireForRewind: [['state-machine/src/triggers/matching-changes.js', 'isRewound || ', '']],
  /** A merge reserves no room on the disks. */
  mergeWithoutRoom: [['replication/src/group/command-rules.js', 'copies: mergeStep,', '']],
  /** An erasure copies states and snapshots without reserving room. */
  eraseWithoutRoom: [
    [
      'replication/src/disk/disk-account.js',
      'async reserve(request) {',
      "async reserve(request) { if (request.work === 'erasure') return { wrote() {}, release() {} };",
    ],
  ],
} as const satisfies Record<string, readonly Patch[]>;

type ProductBug = keyof typeof PRODUCT_BUGS;
export type SimulatedBug = (typeof HOST_BUGS)[number] | ProductBug;
export const SIMULATED_BUGS = [...(Object.keys(PRODUCT_BUGS) as ProductBug[]), ...HOST_BUGS] as const;

/** Bugs in region pins and moves. Runs with these bugs have several regions. */
export const PLACEMENT_BUGS: readonly SimulatedBug[] = ['ignorePin', 'skipLastRows', 'tendFrozen'];

/** Bugs of leases. Runs with these bugs have distant regions. */
export const LEASE_BUGS: readonly SimulatedBug[] = ['longLease', 'driftBeyondBound'];

/** Bugs in forks and merges. Runs with other bugs have no forks. */
export const FORK_BUGS: readonly SimulatedBug[] = [
  'forkFromPresent',
  'mergeUnconditionally',
  'mergeWithoutRecord',
];

/** Bugs in the runs of agents. With other bugs, there are none. */
export const RUN_BUGS: readonly SimulatedBug[] = ['reportTwice', 'leaveQueues'];

/** Bugs in pools of workers. With other bugs, there is no pool. */
export const POOL_BUGS: readonly SimulatedBug[] = ['wakeBeyondLimit', 'starveAtLimit'];

/** Bugs in the pins of prefixes, and in pools. Runs with these bugs have tenants. */
export const TENANT_BUGS: readonly SimulatedBug[] = ['activeBeforeErased', ...POOL_BUGS];

/** Bugs in messages and triggers. Runs with these bugs have both. */
export const TRIGGER_BUGS: readonly SimulatedBug[] = [
  'leaveTakenMessage',
  'passUnsentChange',
  'fireForRewind',
];

/** Bugs in the reservation of disk space. Runs with these bugs start copies on full disks. */
export const DISK_BUGS: readonly SimulatedBug[] = ['mergeWithoutRoom', 'eraseWithoutRoom'];

/** Some bugs show only after a rare combination of faults. Runs with these bugs have no other faults. */
export const REVEALING_FAULTS: Partial<
  Record<
    SimulatedBug,
    readonly (
      | 'stallLeader'
      | 'slowDisk'
      | 'join'
      | 'remove'
      | 'lostRecords'
      | 'clockJump'
      | 'allClocksJump'
      | 'isolate'
    )[]
  >
> = {
  readIndexSkipTermCheck: ['stallLeader', 'slowDisk', 'slowDisk'],
  voteWithLostEntries: ['lostRecords'],
  stepAlone: ['clockJump'],
  leaseByProposersClock: ['allClocksJump'],
  skipLeaseCheckAfterPause: ['stallLeader'],
  passExpiredFence: ['stallLeader'],
  forgetTruncation: ['isolate', 'stallLeader', 'slowDisk'],
  untoldRemoval: ['join', 'remove'],
};

const LIBS = path.join(__dirname, '../../..');

interface Compiler {
  _compile: (this: Module, source: string, file: string, ...rest: unknown[]) => unknown;
}

/** Patches the modules of a bug as they are loaded. Call it before anything loads the product. */
export function plantBug(bug: SimulatedBug): void {
  const patches: readonly Patch[] = bug in PRODUCT_BUGS ? PRODUCT_BUGS[bug as ProductBug] : [];
  const patched = new Map(
    patches.map(([name, text, replacement]) => {
      const file = path.join(LIBS, name);
      const parts = readFileSync(file, 'utf8').split(text);
      if (parts.length !== 2)
        throw new Error(
          `the patch for ${bug} must match once, but ${name} contains ${parts.length - 1} times: ${text}`,
        );
      return [file, parts.join(replacement)];
    }),
  );
  const compiler = Module.prototype as unknown as Compiler;
  const compile = compiler._compile;
  compiler._compile = function (source, file, ...rest) {
    return compile.call(this, patched.get(file) ?? source, file, ...rest);
  };
}
