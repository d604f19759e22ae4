// The filters, the pages and the selection of the list of runs.
import { PlayIcon, XIcon } from '@primer/octicons-react';
import { type ReactNode, useEffect, useRef, useState } from 'react';
import { LIVE, useRead } from '../api/reads';
import { keyOfRun, type ListedRun, listAvailableRuns } from '../api/runs';
import { STATUSES } from '../conversations/runs/stored-run';
import { hrefOf, navigate, useRoute } from '../shell/route';
import { IconButton, Pager, usePagesOf, usePaging } from '../widgets/controls';
import { Empty } from '../widgets/notices';
import { RetryButton } from './causes';
import type { Cause } from './failures';
import { type Overview, REFRESH_MS } from './overview';
import { PatternState } from './pattern-notices';
import { mayRetry, RunTable } from './run-table';

const ROWS = 50;
const PERIODS = new Map([
  ['1h', { title: 'Last hour', ms: 3_600_000 }],
  ['1d', { title: 'Last 24 hours', ms: 86_400_000 }],
  ['7d', { title: 'Last 7 days', ms: 7 * 86_400_000 }],
]);

interface Props {
  readonly pattern: string;
  readonly overview: Overview | undefined;
  /** Whether the page already shows an error, which the list would repeat. */
  readonly hasProblem: boolean;
  readonly onRetry: (runs: readonly ListedRun[]) => void;
}

export function RunList(props: Props): ReactNode {
  const { group } = useRoute();
  if (group === undefined) return <Filtered {...props} />;
  const cause = props.overview?.causes.find(({ pattern }) => pattern === group);
  return <OfCause key={group} cause={cause} onRetry={props.onRetry} />;
}

function Filtered({ pattern, overview, hasProblem, onRetry }: Props): ReactNode {
  const route = useRoute();
  const { agent, period } = route;
  const status = STATUSES.find((one) => one === route.status);
  const paging = usePaging(status, agent, period);
  const { cursor } = paging;
  const read = useRead(
    [LIVE, 'runs', pattern, status, agent, period, cursor],
    (client) => {
      const ms = PERIODS.get(period ?? '')?.ms;
      const since = ms === undefined ? undefined : new Date(Date.now() - ms).toISOString();
      return listAvailableRuns(client, pattern, { status, agent, since, cursor, limit: ROWS });
    },
    { everyMs: REFRESH_MS },
  );
  const { items = [], nextCursor } = read.data ?? {};
  if (hasProblem && !read.data) return null;
  const agents = [route, ...(overview?.agents ?? []), ...items].flatMap((one) => one.agent ?? []);
  return (
    <Selectable runs={items} onRetry={onRetry} filters={<Filters agents={[...new Set(agents)].sort()} />}>
      {!hasProblem && (
        <PatternState
          pattern={pattern}
          read={{ error: read.error ?? read.data?.problem ?? null, isLoading: read.isLoading }}
        />
      )}
      {read.isSuccess && items.length === 0 && (
        <Empty icon={PlayIcon} title={nextCursor ? 'No run on this page matches' : 'No run matches'}>
          {!pattern.endsWith('*') && <p>For all namespaces that begin with this name, add * to it.</p>}
        </Empty>
      )}
      <Pager paging={paging} next={nextCursor} />
    </Selectable>
  );
}

function Filters({ agents }: { agents: readonly string[] }): ReactNode {
  const route = useRoute();
  return (
    <>
      <nav className="segments" aria-label="Status">
        {[undefined, ...STATUSES].map((status) => (
          <a key={status ?? ''} href={hrefOf({ ...route, status })} aria-current={status === route.status}>
            {status ? status.charAt(0).toUpperCase() + status.slice(1) : 'All'}
          </a>
        ))}
      </nav>
      <select
        aria-label="Agent"
        value={route.agent ?? ''}
        onChange={({ target }) => navigate({ agent: target.value })}
      >
        <option value="">All agents</option>
        {agents.map((agent) => (
          <option key={agent} value={agent}>
            {agent}
          </option>
        ))}
      </select>
      <select
        aria-label="Last change"
        value={route.period ?? ''}
        onChange={({ target }) => navigate({ period: target.value })}
      >
        <option value="">Any time</option>
        {Array.from(PERIODS, ([period, { title }]) => (
          <option key={period} value={period}>
            {title}
          </option>
        ))}
      </select>
    </>
  );
}

/** The server has no filter for causes, so these runs come from the overview. */
function OfCause({ cause, onRetry }: Pick<Props, 'onRetry'> & { cause: Cause | undefined }): ReactNode {
  const { group } = useRoute();
  const { items, paging, next } = usePagesOf(cause?.runs ?? [], ROWS);
  const title = useRef<HTMLHeadingElement>(null);
  useEffect(() => void title.current?.scrollIntoView({ block: 'center' }), []);
  const filters = (
    <div className="row cause-filter">
      <h2 className="clip" ref={title}>
        Cause: <bdi>{group}</bdi>
      </h2>
      <IconButton icon={XIcon} label="Show all causes" onClick={() => navigate({ group: undefined })} />
    </div>
  );
  return (
    <Selectable runs={items} onRetry={onRetry} filters={filters}>
      {!cause && <Empty icon={PlayIcon} title="No open failure has this cause" />}
      <Pager paging={paging} next={next} />
    </Selectable>
  );
}

interface SelectableProps extends Pick<Props, 'onRetry'> {
  readonly runs: readonly ListedRun[];
  readonly filters: ReactNode;
  readonly children: ReactNode;
}

/** Only visible runs count as selected, so that a retry never includes one that a filter hides. */
function Selectable({ runs, onRetry, filters, children }: SelectableProps): ReactNode {
  const [keys, setKeys] = useState<ReadonlySet<string>>(new Set());
  const selected = runs.filter((run) => mayRetry(run) && keys.has(keyOfRun(run)));
  return (
    <>
      <div className="row wrap">
        {filters}
        <span className="grow" />
        <RetryButton runs={selected} onRetry={onRetry}>
          Retry {selected.length > 0 && selected.length} selected…
        </RetryButton>
      </div>
      <div className="card sheet">
        {runs.length > 0 && (
          <RunTable runs={runs} selected={selected} onSelect={(all) => setKeys(new Set(all.map(keyOfRun)))} />
        )}
        {children}
      </div>
    </>
  );
}
