import { type LeaseRecord, PayloadTooLargeError } from '#client';
import { listing, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { useRoute } from '../shell/route';
import { duration } from '../values/format';
import { Author, useNow } from '../values/labels';
import { ItemLink, Pager, usePaging } from '../widgets/controls';
import { ReadState } from '../widgets/notices';

const LEASES = 20;
const EXPIRING_MS = 3_000;

/** The held leases. Watches don't report them, so they are polled. */
export function WorkInProgress() {
  const { ns } = useRoute();
  const enabled = useSession().may('LEASE', ns);
  const paging = usePaging();
  const { cursor } = paging;
  const read = useRead(
    ['leases', ns, cursor],
    (client) => listing<LeaseRecord>(client, ns, 'leases', { limit: LEASES, cursor }),
    { everyMs: 1_000, enabled },
  );
  const leases = read.data?.items ?? [];
  const attempts = useAttempts(ns, leases);
  return (
    <section className="card sheet" aria-label="Work in progress">
      <h2>Work in progress</h2>
      <ReadState read={read} />
      {!enabled && <p className="muted">Claims and leases need a token with LEASE.</p>}
      {read.isSuccess && leases.length === 0 && (
        <p className="muted">
          No lease is held. Tasks appear here while <code>client.work()</code> processes them.
        </p>
      )}
      <ul className="list scroll">
        {leases.map((lease) => (
          <Claim key={lease.key} lease={lease} attempts={attempts?.get(lease.key)} />
        ))}
      </ul>
      <Pager paging={paging} next={read.data?.nextCursor} />
    </section>
  );
}

/** The key of a claim's lease is the id of its object. Each claim has a new fencing token. */
function useAttempts(ns: string, leases: readonly LeaseRecord[]) {
  const ids = leases.map(({ key }) => key);
  return useRead(
    ['attempts', ns, ids, leases.map(({ token }) => token)],
    async (client) => {
      const objects = await client.getMany(ns, ids).catch((error: unknown) => {
        if (error instanceof PayloadTooLargeError) return [];
        throw error;
      });
      return new Map(objects.map((object) => [object?.id, object?.attempts]));
    },
    { enabled: ids.length > 0 },
  ).data;
}

function Claim({ lease, attempts }: { lease: LeaseRecord; attempts: number | undefined }) {
  const leftMs = Date.parse(lease.expires_at) - useNow();
  return (
    <li>
      <ItemLink id={lease.key} />
      <div className="row">
        <Author name={lease.owner} />
        <span className="grow" />
        {attempts && <span className={attempts > 1 ? 'badge warn' : 'badge'}>attempt {attempts}</span>}
        <span className={leftMs < EXPIRING_MS ? 'badge bad' : 'badge good'}>{duration(leftMs)} left</span>
      </div>
    </li>
  );
}
