import { groupId } from '#contracts';
import { PeerParts, type PeerPartsOptions } from './peer-parts';

test.each([
  ['has published the snapshot before it got the group', { parts: [] }, false],
  ['has failed to take the snapshot', undefined, true],
])('does not wait for the part of a node that %s', async (_, record, hasFailed) => {
  let nowMs = 0;
  const after = (delayMs: number, task: () => void) => {
    nowMs += delayMs;
    task();
  };
  const parts: PeerParts = new PeerParts({
    clock: { monotonicMs: () => nowMs, after },
    lone: { isExposed: () => false },
    holders: () => [2],
    network: { request: (_peer: number, _kind: number, body: Uint8Array) => parts.answer(body) },
    snapshots: () => ({ record: () => record, isGathering: () => false, hasFailed: () => hasFailed }),
  } as unknown as PeerPartsOptions);
  await expect(parts.fetch('auto-1', groupId(1), 1_000)).resolves.toBeUndefined();
});
