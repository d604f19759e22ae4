import type { Filter, StoredObject } from '#client';
import type { Call } from './call';
import { MEMORIES } from './graph/layout';

interface Claimed {
  readonly object: StoredObject;
  readonly lease: object;
}

const LAST_CHARACTER = '\u{10ffff}';

/** Leases the first free object in id order. Memories are skipped unless a type, a prefix or a tag selects them. */
export async function claimTask(
  call: Call,
  { filter = {}, ...lease }: { readonly filter?: Filter; readonly owner: string; readonly ttl: number },
): Promise<Claimed | undefined> {
  const isSelective = filter.type !== undefined || filter.prefix || Object.keys(filter.tags ?? {}).length > 0;
  const parts = isSelective || !(await first(call, { prefix: MEMORIES })) ? [{}] : aroundMemories(call);
  for await (const part of parts) {
    const request = { filter: { ...filter, ...part }, ...lease };
    const [claimed] = (await call.post<readonly Claimed[] | undefined>('claim', request)) ?? [];
    if (claimed) return claimed;
  }
  return undefined;
}

/**
 * A claim can't exclude a prefix, and a `where` that excludes memories would fail above 10,000 objects. So this yields the
 * shortest prefixes that cover all other ids, in order: `j`, `ma` and `t` for `job-1`, `mail-1`, `task-1` and `task-2`.
 */
async function* aroundMemories(call: Call): AsyncGenerator<Filter> {
  for (let object = await first(call, {}); object;) {
    const { id, type } = object;
    const characters = [...id];
    const differsAt = characters.findIndex((character, at) => character !== MEMORIES[at]);
    let last = id;
    if (differsAt === -1) {
      // An id such as `memo` is itself a prefix of the memories.
      if (id !== MEMORIES) yield { prefix: id, type };
    } else {
      const prefix = id.startsWith(MEMORIES) ? MEMORIES : characters.slice(0, differsAt + 1).join('');
      if (prefix !== MEMORIES) yield { prefix };
      if (!id.startsWith(prefix + LAST_CHARACTER)) last = prefix + LAST_CHARACTER;
    }
    object = await first(call, { id: { gt: last } });
  }
}

const first = ({ objects, signal }: Call, filter: Filter): Promise<StoredObject | undefined> =>
  objects.query({ fields: [], ...filter }, { signal }).first();
