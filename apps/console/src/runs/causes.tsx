import { SyncIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import type { ListedRun } from '../api/runs';
import { useSession } from '../api/session';
import { hrefOf, useRoute } from '../shell/route';
import { count, namespacesOf, number } from '../values/format';
import { Relative } from '../values/labels';
import type { Overview } from './overview';

const ROWS = 4;

interface RetryProps {
  readonly runs: readonly ListedRun[];
  readonly onRetry: (runs: readonly ListedRun[]) => void;
  readonly children: ReactNode;
}

export const failedText = ({ counts, hasOlderFailures }: Overview): string =>
  `${hasOlderFailures ? '≤ ' : ''}${number(counts.failed)}`;

export function RetryButton({ runs, onRetry, children }: RetryProps): ReactNode {
  const { may } = useSession();
  const isDenied = runs.length > 0 && !runs.some(({ namespace }) => may('PUT', namespace));
  return (
    <button
      className="small"
      disabled={runs.length === 0 || isDenied}
      title={isDenied ? 'Retrying needs a token with PUT' : undefined}
      onClick={() => onRetry(runs)}
    >
      <SyncIcon size={12} /> {children}
    </button>
  );
}

export function Causes({
  overview: { causes, hasOlderFailures },
  onRetry,
  onOlder,
}: Pick<RetryProps, 'onRetry'> & { overview: Overview; onOlder: () => void }): ReactNode {
  const { q, group } = useRoute();
  const [rows, setRows] = useState(ROWS);
  return (
    <section className="card sheet" aria-label="Failures by cause">
      <h2>Failures by cause</h2>
      {causes.length === 0 && !hasOlderFailures && <p className="muted">No failed run waits for a retry.</p>}
      <ul className="list causes grow">
        {causes.slice(0, rows).map(({ pattern, example, runs }) => (
          <li key={pattern} className="row">
            <span className="badge bad">{number(runs.length)}</span>
            <div className="grow">
              <a
                className="item"
                href={hrefOf({ view: 'runs', q, status: 'failed', group: pattern })}
                aria-current={pattern === group}
                title={example}
              >
                <bdi>{example}</bdi>
              </a>
              <small>
                In {namespacesOf(runs)} · latest <Relative ts={runs[0]!.updated_at} />
              </small>
            </div>
            <RetryButton runs={runs} onRetry={onRetry}>
              Retry…
            </RetryButton>
          </li>
        ))}
      </ul>
      {(causes.length > rows || hasOlderFailures) && (
        <div className="pager row wrap muted">
          {causes.length > rows && (
            <button className="link" onClick={() => setRows(rows * 5)}>
              Show more of {count(causes.length, 'cause')}
            </button>
          )}
          {hasOlderFailures && (
            <span>
              These are the latest failures.{' '}
              <button className="link" onClick={onOlder}>
                Read older ones
              </button>
            </span>
          )}
        </div>
      )}
    </section>
  );
}
