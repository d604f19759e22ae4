// Lists the checkpoints of each kind of saver. The public methods can't do that in constant memory, and hide the paths
// of tasks, which decide the order of writes.
import type { BaseCheckpointSaver } from '@langchain/langgraph-checkpoint';
import type { Address } from './checkpoints.js';
import type { Pool } from './copy-report.js';
import { CHECKPOINT } from './heads.js';
import { threadPrefix } from './ids.js';
import { LATEST } from './responses.js';
import { AgentStateSaver } from './saver.js';

const PAGE_THREADS = 500;

export interface Listing {
  threadIds(): AsyncIterable<string>;
  addresses(threadId: string): Promise<Address[]>;
  taskPaths(address: Address): Promise<Map<string, string>>;
}

interface Postgres {
  readonly pool: Pool;
  readonly options: { readonly schema: string };
}

export function listingOf(saver: BaseCheckpointSaver): Listing {
  if (saver instanceof AgentStateSaver) return agentState(saver);
  return 'SQL_STATEMENTS' in saver && 'pool' in saver
    ? postgres(saver as unknown as Postgres)
    : anySaver(saver);
}

function agentState(saver: AgentStateSaver): Listing {
  const checkpoints = saver['checkpoints'];
  const { namespace } = checkpoints.objects;
  const query = { type: CHECKPOINT, fields: ['thread_id', 'checkpoint_ns', 'checkpoint_id'] };
  return {
    async *threadIds() {
      for (let gt = 'thread/'; ;) {
        const found = await namespace.query({ ...query, prefix: 'thread/', id: { gt } }, LATEST).first();
        if (!found) return;
        const { thread_id } = found.body as Address;
        if (!found.expires_at || (await checkpoints.heads.isLive(thread_id))) yield thread_id;
        gt = `${threadPrefix(thread_id)}~`;
      }
    },
    async addresses(threadId) {
      const found = await namespace.query({ ...query, prefix: `${threadPrefix(threadId)}c/` }, LATEST).all();
      return found.map(({ body }) => body as Address);
    },
    async taskPaths(address) {
      const found = await checkpoints.find(address, address.checkpoint_id);
      return new Map(found?.writes.map(({ body }) => [body.task_id, body.task_path]));
    },
  };
}

function postgres({ pool, options: { schema } }: Postgres): Listing {
  return {
    async *threadIds() {
      const select = `SELECT DISTINCT thread_id FROM "${schema}".checkpoints
        WHERE $1::text IS NULL OR thread_id > $1 ORDER BY thread_id LIMIT ${PAGE_THREADS}`;
      for (let after: string | null | undefined = null; after !== undefined;) {
        const { rows }: { rows: Address[] } = await pool.query<Address>(select, [after]);
        yield* rows.map(({ thread_id }) => thread_id);
        after = rows.at(-1)?.thread_id;
      }
    },
    async addresses(threadId) {
      const select = `SELECT thread_id, checkpoint_ns, checkpoint_id FROM "${schema}".checkpoints WHERE thread_id = $1`;
      return (await pool.query<Address>(select, [threadId])).rows;
    },
    async taskPaths({ thread_id, checkpoint_ns, checkpoint_id }) {
      // Older tables lack the column.
      const select = `SELECT task_id, to_jsonb(w) ->> 'task_path' AS path FROM "${schema}".checkpoint_writes w
        WHERE thread_id = $1 AND checkpoint_ns = $2 AND checkpoint_id = $3`;
      type Row = { task_id: string; path: string | null };
      const { rows } = await pool.query<Row>(select, [thread_id, checkpoint_ns, checkpoint_id]);
      return new Map(rows.map(({ task_id, path }) => [task_id, path ?? '']));
    },
  };
}

function anySaver(saver: BaseCheckpointSaver): Listing {
  const list = async (configurable: Partial<Address>): Promise<Address[]> => {
    const addresses: Address[] = [];
    for await (const { config } of saver.list({ configurable }))
      addresses.push({ checkpoint_ns: '', ...config.configurable } as Address);
    return addresses;
  };
  return {
    async *threadIds() {
      yield* new Set((await list({})).map(({ thread_id }) => thread_id));
    },
    addresses: (thread_id) => list({ thread_id }),
    taskPaths: () => Promise.resolve(new Map()),
  };
}
