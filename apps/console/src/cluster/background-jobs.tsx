import type { ReactNode } from 'react';
import { useAdmin } from '../api/admin';
import { ReadState } from '../widgets/notices';

const SHOWN_JOBS = 8;
const BADGES = { running: 'good', waiting: 'warn', failing: 'bad' };

/** The node lists failing jobs first. */
export function BackgroundJobs(): ReactNode {
  const read = useAdmin('jobs', 5_000);
  const jobs = read.data ?? [];
  return (
    <section className="card sheet" aria-label="Background work">
      <h2>Background work on this node</h2>
      <ReadState read={read} />
      {read.data?.length === 0 && <p className="muted">Nothing is running, waiting or failing.</p>}
      <ul className="list">
        {jobs.slice(0, SHOWN_JOBS).map(({ name, key, state, reason, progress, last_error: error }, at) => (
          <li key={at}>
            <div className="row">
              <code>{name}</code>
              <span className="clip grow">{key}</span>
              <span className={`badge ${BADGES[state]}`}>{state}</span>
            </div>
            <small>{[progress, reason ?? error].filter(Boolean).join(' · ')}</small>
          </li>
        ))}
      </ul>
      {jobs.length > SHOWN_JOBS && (
        <small>
          <code>agentstate cluster jobs</code> lists all {jobs.length}.
        </small>
      )}
    </section>
  );
}
