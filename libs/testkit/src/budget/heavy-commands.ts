// For every kind of command, the uses that cause the most work in a crowded state.
import {
  type Command,
  type CommitSeq,
  type ErasureFilter,
  type GroupId,
  LIMITS,
  type ObjectVersion,
  type PutOperation,
  RUN_IDS,
  type RunAction,
  UNFINISHED_STATUSES,
} from '#contracts';
import { evaluateRead, exportRows, type PagePlace, readErasures, readNamespace } from '#state-machine';
import {
  type CrowdedState,
  DUE_SECONDS,
  LARGE_NS,
  largePut,
  listOf,
  RUNS_NS,
  textJson,
} from './crowded-state';
import type { MeteredGroup, StoredObject } from './metered-group';
import { claimRuns, reportRuns, sendRun, startRun } from './run-requests';
import { rewind } from './rewind-commands';
import { discardWideParent, retryWideParent, RETRY_USES } from './heavy-retries';
import { endPermitOfIdleRuns, STAY_USES } from './heavy-stays';
import {
  deleteLargeTrigger,
  fireLargeTrigger,
  putLargeTrigger,
  sendWithWrites,
  takeMessages,
} from './heavy-wakes';

export type Use = (group: MeteredGroup, crowded: CrowdedState) => void;
type Uses = Readonly<Record<string, Use>>;

/** The namespace into which forks and moves copy. */
export const COPY_NS = 'copy';
const STEP = { limit: 256, limitBytes: 1_048_576 };
const LEADS = `${RUN_IDS.run}lead-`;

/** A new action of runs doesn't compile without a row. */
const RUN_USES: Readonly<Record<RunAction['type'], Use>> = {
  send: (group) => sendRun(group, RUNS_NS, { id: 'urgent', thread: 'long', ifBusy: 'interrupt' }),
  claim: (group) => void claimRuns(group, RUNS_NS, '', 'helper'),
  withdraw: (group, { journal: { id, token } }) => void group.runs(RUNS_NS, { type: 'withdraw', id, token }),
  report: (group, { journal, heavy }) =>
    reportRuns(group, [...heavy, journal], { end: { type: 'done', outputJson: textJson(1_000) } }),
  answer: (group) => {
    const questions = listOf(2_000, (at) => ({ id: `q${at}`, dataJson: textJson(100) }));
    reportRuns(group, [startRun(group, RUNS_NS, { id: 'asks' })], { end: { type: 'wait', questions } });
    const answer = { id: 'asks', question: 'q7', valueJson: 'true', limitBytes: LIMITS.bodyBytes };
    group.runs(RUNS_NS, { type: 'answer', ...answer });
  },
  stop: (group) => {
    for (const id of ['lead-widest', 'lead-large', 'lead-deep']) group.runs(RUNS_NS, { type: 'stop', id });
  },
  retry: retryWideParent,
  discard: discardWideParent,
  terminate: (group) => {
    for (const thread of ['long', 'journal'])
      while (group.runs(RUNS_NS, { type: 'terminate', thread }).length === 0);
  },
  permit: (group) => void group.runs(RUNS_NS, { type: 'permit', permit: 'unused', ttlMs: 1_000 }),
  end_permit: endPermitOfIdleRuns,
  align: (group) => align(group, RUNS_NS),
  batch: sendWithWrites,
  put_trigger: (group) => void putLargeTrigger(group, 'large'),
  delete_trigger: deleteLargeTrigger,
  fire: fireLargeTrigger,
};

/** A new kind of command doesn't compile without a row. */
export const HEAVY_USES: Readonly<Record<Command['kind'], Uses>> = {
  runs: { ...RUN_USES, ...STAY_USES, ...RETRY_USES, 'takes messages': takeMessages },
  write: {
    'deletes queues': (group) => write(group, ['long', 'lead-widest', 'journal'].map(deletionOfQueue)),
    'finishes parents': (group) => {
      const patch = {
        format: 'merge',
        patchJson: '{"body":{"status":"done"}}',
        limitBytes: LIMITS.bodyBytes,
      } as const;
      write(
        group,
        group.objects(RUNS_NS, LEADS).map(({ id }) => ({ op: 'patch', id, ...patch })),
      );
    },
    merges: (group) => {
      group.succeed({ kind: 'fork', ns: RUNS_NS, step: { action: 'link', fork: COPY_NS }, entries: [] });
      const operations = [deletionOfQueue('long'), ...group.objects(RUNS_NS, LEADS).map(deletionOf)];
      const counts = { added: 0, changed: 0, removed: operations.length, conflicts: 0 };
      const merge = { link: { ns: COPY_NS, mergedSeq: 0 }, seq: group.commitSeq, counts };
      group.succeed({ kind: 'write', ns: RUNS_NS, operations, merge });
    },
  },
  calls: {
    'replaces large objects': (group) =>
      calls(
        group,
        LARGE_NS,
        listOf(40, (at) => [largePut(`o${at}`, 1)]),
      ),
    'deletes parents': (group) =>
      calls(
        group,
        RUNS_NS,
        group.objects(RUNS_NS, LEADS).map((one) => [deletionOf(one)]),
      ),
    'imports parents without their children': (group) => {
      const wanted = ({ tags }: StoredObject): boolean => tags['thread']?.startsWith('lead-') === true;
      calls(group, COPY_NS, [group.objects(RUNS_NS).filter(wanted).map(putOf)]);
      for (let rounds = 0; rounds < 8; rounds++) claimRuns(group, COPY_NS, '', 'lead');
    },
  },
  remove: {
    parents: (group) => remove(group, group.objects(RUNS_NS, LEADS)),
    children: (group) =>
      remove(
        group,
        group.objects(RUNS_NS, RUN_IDS.run).filter(({ tags }) => tags['parent']),
      ),
    runs: (group) => remove(group, group.objects(RUNS_NS, RUN_IDS.run)),
    queues: (group) => remove(group, group.objects(RUNS_NS, RUN_IDS.queue)),
    'a stopped parent with children left': (group) => {
      group.runs(RUNS_NS, { type: 'stop', id: 'lead-widest' });
      remove(group, group.objects(RUNS_NS, `${LEADS}widest`));
    },
  },
  expire: {
    'timers, objects and streams': (group) => void (group.nowMs += 2 * DUE_SECONDS * 1_000),
    'the timeout of a parent': (group) => {
      const run = startRun(group, RUNS_NS, { id: 'slow', timeoutMs: 60_000 });
      const child = { type: 'child', inputJson: textJson(2_000) } as const;
      for (let page = 0; page < 3; page++)
        reportRuns(group, [run], { starts: listOf(256, (at) => ({ name: `${page}-${at}`, ...child })) });
      group.nowMs += 60_000;
    },
  },
  compact: {
    'during a repair': (group) => {
      remove(group, group.objects(RUNS_NS, LEADS));
      for (let count = 0; count < 40; count++)
        group.succeed({ kind: 'compact', retentionMs: 0, retentionCommits: 0, limit: STEP.limit });
    },
  },
  trim: {
    'during a repair': (group) => {
      remove(group, group.objects(RUNS_NS, LEADS));
      for (const ns of [RUNS_NS, LARGE_NS])
        for (let count = 0; count < 30; count++)
          group.succeed({ kind: 'trim', ns, retentionBytes: 0, ...STEP });
    },
  },
  erasure: { everything: (group) => void group.succeed({ kind: 'erasure', ns: RUNS_NS, filter: {} }) },
  erasureStep: {
    'the queue of a thread': (group) => erase(group, RUNS_NS, { prefix: `${RUN_IDS.queue}long` }),
    'a parent': (group) => erase(group, RUNS_NS, { tags: { thread: 'lead-widest' } }),
    'large objects': (group) => erase(group, LARGE_NS, {}),
  },
  removal: { begins: (group) => void group.succeed({ kind: 'removal', ns: RUNS_NS }) },
  forget: { ownership: (group) => void group.succeed({ kind: 'forget', ns: RUNS_NS, generation: 0 }) },
  forgottenNames: {
    'a full page': (group) => {
      const names = listOf(960, (at) => ({ hash: [at, at], commitSeq: 1 as CommitSeq }) as const);
      group.succeed({ kind: 'forgottenNames', ns: '*', names });
    },
  },
  rewind: { begins: (group) => void rewind(group, LARGE_NS, group.commitSeq) },
  rewindStep: {
    'stops all runs': (group) => void rewind(group, RUNS_NS, 0),
    'deletes and restores large objects': (group) =>
      void rewind(group, LARGE_NS, rewind(group, LARGE_NS, 0).undoSeq),
  },
  erasureRound: {
    opens: (group) => void group.succeed({ kind: 'erasureRound', round: 1, nodes: [], costMs: 1 }),
  },
  lease: {
    'of a queue': (group) => {
      const lease = { key: `${RUN_IDS.queue}long`, owner: 'worker', ttlMs: 1_000 };
      group.succeed({ kind: 'lease', ns: RUNS_NS, action: 'acquire', ...lease });
    },
  },
  claim: {
    'a page of large objects': (group) => {
      const candidates = group.objects(LARGE_NS).slice(0, 7).map(versionOf);
      group.succeed({ kind: 'claim', ns: LARGE_NS, owner: 'worker', ttlMs: 1_000, candidates });
    },
  },
  streams: {
    deletes: (group) =>
      void group.succeed({ kind: 'streams', ns: LARGE_NS, operations: [{ op: 'delete', id: 'events' }] }),
  },
  fork: {
    'while children are being stopped': (group) => {
      group.runs(RUNS_NS, { type: 'stop', id: 'lead-widest' });
      remove(group, group.objects(RUNS_NS, `${LEADS}deep`));
      fork(group, group.commitSeq);
      align(group, COPY_NS);
    },
    'between a deletion and its repair': (group) => {
      const seq = group.commitSeq + 1;
      remove(group, [
        ...group.objects(RUNS_NS, `${RUN_IDS.queue}long`),
        ...group.objects(RUNS_NS, `${RUN_IDS.queue}lead-`),
      ]);
      fork(group, seq);
      align(group, COPY_NS);
    },
  },
  indexes: { adds: (group) => void group.succeed({ kind: 'indexes', ns: LARGE_NS, paths: ['$.text'] }) },
  build: {
    'on large objects': (group) => {
      group.succeed({ kind: 'indexes', ns: LARGE_NS, paths: ['$.text'] });
      for (let count = 0; count < 30; count++) group.succeed({ kind: 'build', ns: LARGE_NS, ...STEP });
    },
  },
  ownership: { freezes: (group) => setOwnership(group, LARGE_NS, 'frozen') },
  import: {
    'during a repair': (group) => {
      remove(group, group.objects(RUNS_NS, LEADS));
      move(group);
    },
  },
  dropNamespace: {
    'with large rows': (group) => {
      setOwnership(group, LARGE_NS, 'released');
      while (group.succeed({ kind: 'dropNamespace', ns: LARGE_NS, limit: 1_000 }).length > 0);
    },
  },
  snapshot: {
    names: (group) =>
      void group.succeed({ kind: 'snapshot', snapshotId: 'a', createdMs: 1, groups: [1 as GroupId] }),
  },
  rules: { again: (group) => void group.succeed({ kind: 'rules', version: 1 }) },
};

type Operations = Extract<Command, { kind: 'write' }>['operations'];

function deletionOf({ id }: Pick<StoredObject, 'id'>): Operations[number] {
  return { op: 'delete', id };
}

function deletionOfQueue(thread: string): Operations[number] {
  return deletionOf({ id: RUN_IDS.queue + thread });
}

function putOf({ id, type, body, tags }: StoredObject): PutOperation {
  return { op: 'put', id, type, bodyJson: JSON.stringify(body), tags, parents: [] };
}

function versionOf({ id, commit_seq: commitSeq }: StoredObject): ObjectVersion {
  return { id, commitSeq: commitSeq as CommitSeq };
}

function write(group: MeteredGroup, operations: Operations): void {
  group.succeed({ kind: 'write', ns: RUNS_NS, operations });
}

function remove(group: MeteredGroup, objects: readonly StoredObject[]): void {
  group.succeed({ kind: 'remove', ns: RUNS_NS, objects: objects.map(versionOf), hasMore: false });
}

/** Repeats the calls that are skipped. */
function calls(group: MeteredGroup, ns: string, writes: readonly Operations[]): void {
  for (let pending = writes; pending.length > 0;) {
    const results = group.succeed({
      kind: 'calls',
      ns,
      calls: pending.map((operations) => ({ kind: 'write', operations })),
    });
    pending = pending.filter(
      (_, at) => results[at]?.kind === 'call' && results[at].outcome.kind === 'skipped',
    );
  }
}

function align(group: MeteredGroup, ns: string): void {
  const isUnfinished = ({ tags }: StoredObject): boolean =>
    UNFINISHED_STATUSES.some((one) => one === tags['status']);
  let ids = group
    .objects(ns, RUN_IDS.run)
    .filter(isUnfinished)
    .map(({ id }) => id.slice(RUN_IDS.run.length));
  while (ids.length > 0) ids = ids.slice(group.runs(ns, { type: 'align', ids: ids.slice(0, 256) }).length);
}

/** Takes steps until the versions are erased. Each step is followed by only one expire command. */
function erase(group: MeteredGroup, ns: string, filter: ErasureFilter): void {
  group.succeed({ kind: 'erasure', ns, filter, digestsKeys: true, coversStreams: true });
  const id = group.commitSeq;
  const number = readNamespace(group.store, ns)?.number ?? 0;
  while (readErasures(group.store, number).some(({ phase }) => phase === 'objects' || phase === 'versions')) {
    group.succeed({ kind: 'erasureStep', ns, id, ...STEP });
    group.succeed({ kind: 'expire', limit: 1 });
  }
}

function fork(group: MeteredGroup, seq: number): void {
  const step = (
    one: Extract<Command, { kind: 'fork' }>['step'],
    entries: readonly Uint8Array[] = [],
  ): ReturnType<MeteredGroup['succeed']> => group.succeed({ kind: 'fork', ns: COPY_NS, step: one, entries });
  const [begun] = step({ action: 'begin', id: 'fork', source: { ns: RUNS_NS, seq }, indexes: [] });
  const draft = { number: begun?.kind === 'draft' ? begun.number : 0, id: 'fork' };
  let cursor: string | undefined;
  for (let piece = 0; piece === 0 || cursor !== undefined; piece++) {
    const page = evaluateRead(group.store, { kind: 'copy', ns: RUNS_NS, seq, cursor });
    if (page.kind !== 'page') throw new Error(`the copy got ${page.kind}`);
    step({ action: 'add', draft, piece }, page.objects);
    cursor = page.nextCursor;
  }
  step({ action: 'finish', draft, request: 'fork', replacedSeq: 0 });
}

function setOwnership(
  group: MeteredGroup,
  ns: string,
  state: Extract<Command, { kind: 'ownership' }>['state'],
): void {
  group.succeed({ kind: 'ownership', ns, generation: 1, state, seqFloor: 0 as CommitSeq });
}

/** Imports the rows of the runs under another name, as a move does in another group. */
function move(group: MeteredGroup): void {
  setOwnership(group, COPY_NS, 'loading');
  let after: PagePlace | undefined;
  do {
    const page = exportRows(group.store, RUNS_NS, after, STEP.limitBytes);
    group.succeed({ kind: 'import', ns: COPY_NS, generation: 1, rows: page.rows });
    after = page.next;
  } while (after);
  setOwnership(group, COPY_NS, 'owned');
}
