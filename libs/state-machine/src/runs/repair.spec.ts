import { type CommitSeq, LIMITS, type PutOperation, type WaitStart } from '#contracts';
import {
  claimRuns,
  listOf,
  MeteredGroup,
  reportRuns,
  sendRun,
  startAndWait,
  startRun,
  strandedRuns,
} from '#testkit';
import { Rules } from '../index';

/**
 * Goal: a repair that continues in later commits completes its work, and leaves alone what other commands have created
 * since. Method: one deletion removes a parent with too many children for a commit, and then a second run. Other commands
 * run before the expire commands that repair the second run.
 */
const NS = 'a';
const children = (count: number): WaitStart[] =>
  listOf(count, (at) => ({ type: 'child', name: `c${at}`, agent: 'helper', inputJson: 'null' }));

let group: MeteredGroup;
beforeEach(() => {
  group = new MeteredGroup();
  group.succeed({ kind: 'rules', version: Rules.budget });
  startAndWait(group, startRun(group, NS, { id: 'crowd' }), children(200));
});

function deleteWithCrowd(...ids: string[]): void {
  const objects = ['runs/run/crowd', ...ids].map((id) => ({
    id,
    commitSeq: group.objects(NS, id)[0]!.commit_seq as CommitSeq,
  }));
  group.succeed({ kind: 'remove', ns: NS, objects, hasMore: false });
  expect(strandedRuns(group, NS)).not.toEqual([]);
}

const exported = (isWanted: (tags: Readonly<Record<string, string>>) => boolean): PutOperation[] =>
  group
    .objects(NS)
    .filter(({ tags }) => isWanted(tags))
    .map(({ id, type, body, tags }) => ({
      op: 'put',
      id,
      type,
      bodyJson: JSON.stringify(body),
      tags,
      parents: [],
    }));
const put = (...operations: PutOperation[]): unknown => group.succeed({ kind: 'write', ns: NS, operations });
const statusOf = (id: string): unknown => group.objects(NS, `runs/run/${id}`)[0]?.body['status'];

it('keeps the lease and the place of a run that was sent again with the same id', () => {
  startRun(group, NS, { id: 'job' });
  deleteWithCrowd('runs/run/job');
  const again = startRun(group, NS, { id: 'job' });
  group.expireDue();
  reportRuns(group, [again], { end: { type: 'done', outputJson: '1' } });
  expect(statusOf('job')).toBe('done');
  expect(strandedRuns(group, NS)).toEqual([]);
});

it('stops the children of a deleted run, although its id was used again', () => {
  startAndWait(group, startRun(group, NS, { id: 'job' }), children(1));
  deleteWithCrowd('runs/run/job');
  sendRun(group, NS, { id: 'job' });
  group.expireDue();
  const [child] = group.objects(NS, 'runs/run/').filter(({ tags }) => tags['parent'] === 'job');
  expect([statusOf('job'), child?.body['status']]).toEqual(['queued', 'stopped']);
});

it('keeps the results and children that an import stores before their run', () => {
  const job = startRun(group, NS, { id: 'job' });
  reportRuns(group, [job], { results: [{ name: 'pay', valueJson: '1' }] });
  startAndWait(group, job, children(1));
  const objects = exported((tags) => tags['thread'] === 'job' || tags['parent'] === 'job');
  deleteWithCrowd(...objects.map(({ id }) => id));
  put(...objects.filter(({ tags }) => tags['thread'] !== 'job' || tags['status'] === undefined));
  group.expireDue();
  put(...objects.filter(({ id }) => id === 'runs/run/job'));
  expect(group.objects(NS, 'runs/result/').map(({ body }) => body['name'])).toEqual(['pay']);
  expect(strandedRuns(group, NS)).toEqual([]);
});

it('lets a parent continue to wait for a child that a later commit of the import has', () => {
  startAndWait(group, startRun(group, NS, { id: 'job', agent: 'lead' }), children(1));
  for (const isWanted of [{ thread: 'job' }, { parent: 'job' }]) {
    const operations = exported((tags) =>
      Object.entries(isWanted).every(([name, value]) => tags[name] === value),
    );
    group.succeed({ kind: 'write', ns: 'copy', operations });
  }
  expect(claimRuns(group, 'copy', 'job', 'lead')).toEqual([]);
  expect(group.objects('copy', 'runs/queue/job')[0]?.tags['state']).toBe('waiting');
  expect(group.objects('copy', 'runs/result/')).toEqual([]);
});

it.each([
  { events: 'open', claimed: [] },
  { events: 'closed', claimed: ['job'] },
  { events: 'missing', claimed: ['job'] },
])('decides about a missing child by its events, which are $events', ({ events, claimed }) => {
  startAndWait(group, startRun(group, NS, { id: 'job', agent: 'lead' }), children(1));
  const id = exported(({ parent }) => parent === 'job')[0]!.tags['events']!;
  const stream = {
    id,
    contentType: 'application/json',
    data: new Uint8Array(),
    isClosed: events === 'closed',
  };
  if (events !== 'missing')
    group.succeed({ kind: 'streams', ns: 'copy', operations: [{ op: 'create', ...stream }] });
  group.succeed({ kind: 'write', ns: 'copy', operations: exported(({ thread }) => thread === 'job') });
  expect(claimRuns(group, 'copy', 'job', 'lead').map((run) => run.id)).toEqual(claimed);
});

it('offers a queue to the agent of its first unfinished run', () => {
  sendRun(group, NS, { id: 'first', thread: 't', agent: 'retired' });
  sendRun(group, NS, { id: 'second', thread: 't', agent: 'lead' });
  const patch = { format: 'merge', patchJson: '{"body":{"status":"done"}}', limitBytes: 1_000 } as const;
  group.succeed({ kind: 'write', ns: NS, operations: [{ op: 'patch', id: 'runs/run/first', ...patch }] });
  expect(claimRuns(group, NS, 't', 'lead').map(({ id }) => id)).toEqual(['second']);
});

it('fences the worker of a deleted run at once', () => {
  const { token } = startRun(group, NS, { id: 'job' });
  deleteWithCrowd('runs/run/job');
  const fence = { key: 'runs/queue/job', token };
  const { outcome } = group.apply({ kind: 'write', ns: NS, operations: [{ op: 'delete', id: 'a' }], fence });
  expect(outcome).toMatchObject({ code: 'fence_stale' });
});

it('gives a run that is sent again none of the delay of the deleted one', () => {
  reportRuns(group, [startRun(group, NS, { id: 'job' })], {
    end: { type: 'retry', error: 'e', delayMs: 60_000 },
  });
  deleteWithCrowd('runs/run/job');
  expect(startRun(group, NS, { id: 'job' }).id).toBe('job');
});

it('stops the runs of a deleted queue, although their timers ring first', () => {
  startAndWait(group, startRun(group, NS, { id: 'job' }), [{ type: 'sleep', name: 's', delayMs: 2 }]);
  group.nowMs -= 1;
  deleteWithCrowd('runs/queue/job');
  group.expireDue();
  expect(statusOf('job')).toBe('stopped');
});

it('commits nothing in a namespace that was emptied', () => {
  sendRun(group, NS, { id: 'job' });
  const streams = group.objects(NS).flatMap(({ tags }) => tags['events'] ?? []);
  deleteWithCrowd('runs/run/job');
  const objects = group.objects(NS);
  group.succeed({ kind: 'write', ns: NS, operations: objects.map(({ id }) => ({ op: 'delete', id })) });
  group.succeed({ kind: 'remove', ns: NS, objects: [], streams, hasMore: false });
  const { commitSeq } = group;
  group.expireDue();
  expect(group.commitSeq).toBe(commitSeq);
});

describe('the children that a stopped parent has not reached yet', () => {
  beforeEach(() => {
    group.runs(NS, { type: 'stop', id: 'crowd' });
    expect(strandedRuns(group, NS)).not.toEqual([]);
  });

  it('are not started', () => {
    expect(claimRuns(group, NS, '', 'helper')).toEqual([]);
  });

  it('are stopped in an import that stores them after that parent', () => {
    const parts = [
      exported(({ thread }) => thread === 'crowd'),
      exported(({ thread }) => thread !== 'crowd'),
    ];
    for (const operations of parts) {
      group.succeed({ kind: 'write', ns: 'copy', operations });
      group.expireDue();
    }
    expect(strandedRuns(group, 'copy')).toEqual([]);
  });
});

it('fails a directly written run whose thread is far too long', () => {
  sendRun(group, NS, { id: 'first', thread: 'long' });
  const [queue, run] = exported(({ thread }) => thread === 'long') as [PutOperation, PutOperation];
  const runs = ['first', ...listOf(10 * LIMITS.threadRuns, (at) => `r${at}`)];
  put({ ...queue, bodyJson: JSON.stringify({ thread: 'long', runs }) }, { ...run, id: 'runs/run/late' });
  group.expireDue();
  expect([statusOf('first'), statusOf('late')]).toEqual(['queued', 'failed']);
});
