// The top of the first page: failed runs, old backlogs, approvals, and the problems of quotas, disks and the cluster.
import { CheckCircleIcon, ChevronRightIcon } from '@primer/octicons-react';
import { type ReactNode, useMemo, useState } from 'react';
import { useAdmin } from '../api/admin';
import { firstPage, useRead } from '../api/reads';
import { MOST_ROWS } from '../api/runs';
import { failedText } from '../runs/causes';
import { isOld, type Overview, type OverviewRead } from '../runs/overview';
import { PatternState, TokenScope } from '../runs/pattern-notices';
import { hrefOf, useRoute } from '../shell/route';
import { count, duration, number } from '../values/format';
import { Stats, useNow } from '../values/labels';
import { clusterConcerns, type Concern, quotaConcerns, runConcerns } from './concerns';

const ROWS = 6;
const ADMIN_MS = 15_000;

export function Attention({ pattern, read }: { pattern: string; read: OverviewRead }): ReactNode {
  const nowMs = useNow();
  const overview = read.data;
  const cluster = useAdmin('cluster', ADMIN_MS).data;
  const quotas = useQuotaConcerns();
  const concerns = [
    ...(cluster ? clusterConcerns(cluster) : []),
    ...(overview ? runConcerns(overview, pattern, nowMs) : []),
    ...quotas,
  ].sort((a, b) => Number(a.tone === 'warn') - Number(b.tone === 'warn'));
  const hasRuns = overview !== undefined && Object.values(overview.counts).some((runs) => runs > 0);
  const isCalm = overview && !read.error && overview.counts.failed + overview.counts.waiting === 0;
  return (
    <section className="stack attention" aria-label="Needs attention">
      <TokenScope pattern={pattern} />
      <PatternState pattern={pattern} read={read} />
      {hasRuns && <Figures overview={overview} pattern={pattern} nowMs={nowMs} />}
      {concerns.length > 0 && <Concerns concerns={concerns} />}
      {concerns.length === 0 && isCalm && (
        <p className="row muted">
          <CheckCircleIcon /> {cluster ? 'Nothing needs attention.' : 'No run needs attention.'}
        </p>
      )}
    </section>
  );
}

/** Only administrators can read quotas. */
function useQuotaConcerns(): readonly Concern[] {
  const { q: prefix } = useRoute();
  const placements = useAdmin('namespaces', 60_000).data;
  const totals = useRead(
    ['quota-totals', prefix],
    (client, signal) => firstPage(client.namespaces({ prefix, pageSize: MOST_ROWS, signal })),
    { everyMs: ADMIN_MS, enabled: placements?.some(({ quota }) => quota) === true },
  ).data;
  return useMemo(() => quotaConcerns(totals?.items ?? [], placements ?? []), [totals, placements]);
}

function Figures({
  overview,
  pattern,
  nowMs,
}: {
  overview: Overview;
  pattern: string;
  nowMs: number;
}): ReactNode {
  const { q } = useRoute();
  const { counts, agents } = overview;
  const [oldest] = agents;
  return (
    <Stats
      values={{
        'Failed runs': {
          text: failedText(overview),
          href: hrefOf({ view: 'runs', q: q && pattern, status: 'failed' }),
          tone: counts.failed > 0 && 'bad',
        },
        'Oldest backlog': {
          text: oldest?.oldest_due_at ? duration(nowMs - Date.parse(oldest.oldest_due_at)) : 'None',
          href: hrefOf({ view: 'runs', q: q && pattern, status: 'queued' }),
          tone: oldest !== undefined && isOld(oldest, nowMs) && 'warn',
        },
        'Open approvals': {
          text: number(counts.waiting),
          href: hrefOf({ view: 'approvals', q }),
          tone: counts.waiting > 0 && 'warn',
        },
      }}
    />
  );
}

function Concerns({ concerns }: { concerns: readonly Concern[] }): ReactNode {
  const [rows, setRows] = useState(ROWS);
  return (
    <div className="card sheet">
      <h2>Needs attention</h2>
      <ul className="list">
        {concerns.slice(0, rows).map(({ tone, kind, text, href }, index) => (
          <li key={index}>
            <a className="row" href={href} title={text}>
              <span className={`badge dot ${tone}`}>{kind}</span>
              <bdi className="clip grow">{text}</bdi>
              <ChevronRightIcon className="muted" />
            </a>
          </li>
        ))}
        {concerns.length > rows && (
          <li>
            <button className="link" onClick={() => setRows(rows * 5)}>
              Show more of {count(concerns.length, 'problem')}
            </button>
          </li>
        )}
      </ul>
    </div>
  );
}
