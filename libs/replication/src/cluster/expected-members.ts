import { NO_MEMBER, type NodeConfirmation } from '#contracts';
import type { Directory } from './directory';
import { shardName, shardOf } from './shards';

/**
 * Returns the members that must confirm an erasure. That includes shards that have not joined yet, without a member id:
 * their folders may already hold parts of their node's snapshots.
 */
export function expectedMembers(nodes: Directory['nodes']): readonly NodeConfirmation[] {
  const present = [...nodes.values()].filter(({ state }) => state !== 'removed');
  const joining = present
    .filter(({ name, state }) => shardOf(name) === 0 && state === 'active')
    .flatMap(({ name, region, shards = 1 }) =>
      Array.from({ length: shards }, (_, shard) => ({
        member: NO_MEMBER,
        name: shardName(name, shard),
        region,
      })),
    )
    .filter(({ name }) => !present.some((one) => one.name === name));
  return [...present.map(({ member, name, region }) => ({ member, name, region })), ...joining];
}
