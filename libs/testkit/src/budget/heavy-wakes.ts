// The heaviest uses of messages and triggers.
import { type ChangeCursor, LIMITS, type Operation, type SendRun } from '#contracts';
import { sha256 } from '../state-replay';
import { listOf, RUNS_NS, textJson } from './crowded-state';
import type { MeteredGroup } from './metered-group';
import { reportRuns, sendRun, startRun } from './run-requests';

const putOf = (id: string): Operation => ({
  op: 'put',
  id,
  type: 'ticket',
  bodyJson: '1',
  tags: {},
  parents: [],
});

export function takeMessages(group: MeteredGroup): void {
  const taker = startRun(group, RUNS_NS, { id: 'taker' });
  for (let at = 0; at <= LIMITS.takenMessages; at++)
    sendRun(group, RUNS_NS, { id: `message-${at}`, thread: 'taker', ifBusy: 'join' });
  reportRuns(group, [taker], { take: { name: 'all' } });
}

export function sendWithWrites(group: MeteredGroup): void {
  const sends = listOf(LIMITS.batchSends, (at): SendRun => {
    const id = `batched-${at}`;
    const key = sha256(Buffer.from(id)).slice(0, 32);
    return {
      type: 'send',
      id,
      thread: id,
      key,
      inputJson: textJson(10_000),
      ifBusy: 'queue',
      retentionSeconds: 60,
    };
  });
  const operations = listOf(LIMITS.batchOperations - sends.length, (at) => putOf(`batched/${at}`));
  group.runs(RUNS_NS, { type: 'batch', operations, sends });
}

/** Returns its version. */
export function putLargeTrigger(group: MeteredGroup, id: string): number {
  const definitionJson = `{"changes":{"type":"ticket"},"input":${textJson(LIMITS.triggerBytes - 100)}}`;
  group.runs(RUNS_NS, { type: 'put_trigger', id, definitionJson, isPaused: false });
  return group.commitSeq;
}

export function deleteLargeTrigger(group: MeteredGroup): void {
  putLargeTrigger(group, 'deleted');
  group.runs(RUNS_NS, { type: 'delete_trigger', id: 'deleted' });
}

export function fireLargeTrigger(group: MeteredGroup): void {
  const version = putLargeTrigger(group, 'fired');
  const operations = listOf(LIMITS.triggerFirings, (at) => putOf(`tickets/${at}`));
  group.succeed({ kind: 'write', ns: RUNS_NS, operations });
  const seq = group.commitSeq;
  const changes = operations.map((_, at): ChangeCursor => [seq, at]);
  group.runs(RUNS_NS, {
    type: 'fire',
    firings: [{ kind: 'filter', id: 'fired', version, changes, next: [seq + 1, 0] }],
  });
}
