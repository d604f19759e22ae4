import { setTimeout as delay } from 'node:timers/promises';
import { until } from '../../tools/launcher/until';
import { type ThreeNodes, urlsOf } from './three-nodes';

const DEADLINE_MS = 3_600_000;

interface Group {
  readonly commit_index: number;
  readonly members: readonly { readonly role: string; readonly match_index: number | null }[];
}

const isComplete = ({ commit_index: commit, members }: Group): boolean =>
  members.length === 3 &&
  members.every(
    ({ role, match_index: match }) => role !== 'learner' && match !== null && match > commit - 10,
  );

/** Waits until every group has three voters that are current. */
export function replicated(cluster: ThreeNodes): Promise<unknown> {
  const isReplicated = async (): Promise<boolean> => {
    await delay(500);
    const response = await fetch(`${urlsOf(cluster)[0]}/admin/cluster`);
    const { groups } = (await response.json()) as { readonly groups: readonly Group[] };
    return response.ok && groups.every(isComplete);
  };
  return until('three replicas of each group', isReplicated, DEADLINE_MS);
}
