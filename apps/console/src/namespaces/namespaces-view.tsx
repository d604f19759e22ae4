import { DatabaseIcon } from '@primer/octicons-react';
import { type ReactNode, useRef, useState } from 'react';
import type { NamespaceTotals, StoredObject } from '#client';
import { settingOf, useAdmin } from '../api/admin';
import { useChanges, useInterval } from '../api/changes';
import { firstPage, useRead } from '../api/reads';
import { type AgentRuns, patternOfPrefix } from '../api/runs';
import { useSession } from '../api/session';
import { isOld, useOverview } from '../runs/overview';
import { hrefOf, useRoute } from '../shell/route';
import { count, number, size } from '../values/format';
import { Author, Relative, Tag } from '../values/labels';
import { FilterBox, Pager, usePaging } from '../widgets/controls';
import { Command, Empty, FirstPut, ReadState } from '../widgets/notices';
import { Attention } from './attention';

/** Each row has a watch. */
const ROWS = 25;
const CHART_SECONDS = 30;
const RATE_SECONDS = 3;

export function NamespacesView() {
  const { q: prefix } = useRoute();
  const paging = usePaging(prefix);
  const { cursor } = paging;
  const read = useRead(
    ['namespaces', prefix, cursor],
    (client, signal) => firstPage(client.namespaces({ prefix, cursor, pageSize: ROWS, signal })),
    { everyMs: 2_000 },
  );
  const pattern = patternOfPrefix(prefix);
  const overview = useOverview(pattern);
  const { items = [], nextCursor } = read.data ?? {};
  const scope = (cursor ?? nextCursor) ? ' on this page' : '';
  const sum = (field: 'objects' | 'bytes') => items.reduce((total, item) => total + item[field], 0);
  if (read.isSuccess && items.length === 0 && !prefix && !scope) return <Welcome />;
  return (
    <>
      <div className="row">
        <FilterBox placeholder="Beginning of a name, such as agent://" />
      </div>
      <Attention pattern={pattern} read={overview} />
      <ReadState read={read} />
      <div className="card sheet">
        {items.length > 0 && <NamespaceTable items={items} agents={overview.data?.agents ?? []} />}
        {read.isSuccess && items.length === 0 && <Empty icon={DatabaseIcon} title="No namespace matches" />}
        <Pager paging={paging} next={nextCursor}>
          {items.length > 0 &&
            `${count(items.length, 'namespace')}${scope} · ${count(sum('objects'), 'object')} · ${size(sum('bytes'))}`}
        </Pager>
      </div>
      <Unlisted />
    </>
  );
}

function Unlisted() {
  return (
    <small>
      Namespaces that have only streams are not listed; open them with <kbd>Ctrl K</kbd>. Pinned ones are
      listed by the nodes of their regions.
    </small>
  );
}

function Welcome() {
  return (
    <div className="card">
      <Empty icon={DatabaseIcon} title="Store your first object">
        <p>A namespace is created by its first write, and appears here at once.</p>
        <FirstPut ns="agent://demo" />
        <p>Or watch a team of agents share work:</p>
        <Command text={`node examples/agent-board/main.mjs --pause 1000 --url ${location.origin}`} />
        <Unlisted />
      </Empty>
    </div>
  );
}

function NamespaceTable({
  items,
  agents,
}: {
  items: readonly NamespaceTotals[];
  agents: readonly AgentRuns[];
}) {
  const placements = useAdmin('namespaces', 60_000).data;
  const regionsOf = (ns: string) => settingOf(placements ?? [], ns, ({ regions }) => regions);
  const hasRuns = agents.length > 0;
  const objectsClass = hasRuns ? 'number wide-only' : 'number';
  return (
    <div className="scroll">
      <table className="roomy">
        <thead>
          <tr>
            <th>Namespace</th>
            {hasRuns && <th>Runs</th>}
            {placements && <th className="wide-only">Regions</th>}
            <th className={objectsClass}>Objects</th>
            <th className="number wide-only">Size</th>
            <th className="number">Writes/s</th>
            <th className="wide-only last-change">Last change</th>
          </tr>
        </thead>
        <tbody>
          {items.map(({ ns, objects, bytes, unreachable }) => (
            <tr key={ns}>
              <td>
                <a data-row className="item clip" href={hrefOf({ view: 'namespace', ns })}>
                  {ns}
                </a>
                {unreachable && <Tag text="unreachable" />}
              </td>
              {hasRuns && <RunCounts agents={agents.filter(({ namespace }) => namespace === ns)} />}
              {placements && (
                <td className="muted wide-only">
                  {regionsOf(ns)?.map((region) => <Tag key={region} text={region} />) ?? 'Any'}
                </td>
              )}
              <td className={objectsClass}>{number(objects)}</td>
              <td className="number wide-only">{size(bytes)}</td>
              <LiveCells ns={ns} />
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function RunCounts({ agents }: { agents: readonly AgentRuns[] }): ReactNode {
  const tones = {
    failed: 'bad',
    queued: agents.some((row) => isOld(row, Date.now())) ? 'warn' : '',
    waiting: 'warn',
    running: 'running',
  };
  return (
    <td className="run-counts">
      {(['failed', 'queued', 'waiting', 'running'] as const).map((status) => {
        const runs = agents.reduce((sum, row) => sum + row[status], 0);
        return (
          runs > 0 && (
            <span key={status} className={`badge dot ${tones[status]}`}>
              {number(runs)} {status}
            </span>
          )
        );
      })}
    </td>
  );
}

type Change = Pick<StoredObject, 'id' | 'by' | 'ts'>;

/** The write rate and the last change of a namespace. */
function LiveCells({ ns }: { ns: string }) {
  const { may } = useSession();
  const second = useRef({ writes: 0, startMs: performance.now() });
  const watched = useRef<Change>(undefined);
  const [rates, setRates] = useState<readonly number[]>([]);
  const stored = useRead(['newest', ns], (client) =>
    firstPage(client.query(ns, { order: '-commit_seq', fields: [] }, { pageSize: 1 })),
  );
  const error = useChanges(ns, (event) => {
    if (event.id === undefined) return;
    second.current.writes++;
    watched.current = event;
  });
  useInterval(() => {
    const { writes, startMs } = second.current;
    second.current = { writes: 0, startMs: performance.now() };
    setRates(
      [(1_000 * writes) / Math.max(1, second.current.startMs - startMs), ...rates].slice(0, CHART_SECONDS),
    );
  }, 1_000);
  const last = watched.current ?? stored.data?.items[0];
  return (
    <>
      <td className="number">{error || !may('WATCH', ns) ? '–' : <Rate rates={rates} />}</td>
      <td className="wide-only last-change">
        {last && (
          <>
            <div className="clip">{last.id}</div>
            <small className="row">
              {last.by && <Author name={last.by} />}
              <Relative ts={last.ts} />
            </small>
          </>
        )}
      </td>
    </>
  );
}

/** `rates` has the writes of each second, newest first. */
function Rate({ rates }: { rates: readonly number[] }) {
  const recent = rates.slice(0, RATE_SECONDS);
  const highest = Math.max(1, ...rates);
  const bars = Array.from(
    { length: CHART_SECONDS },
    (_, age) => `M${148 - 5 * age} 24v-${1 + (22 * (rates[age] ?? 0)) / highest}`,
  );
  return (
    <span className="rate">
      <svg width={150} height={24} aria-hidden className="wide-only">
        <path d={bars.join('')} />
      </svg>
      <span>{number(recent.reduce((mean, rate) => mean + rate / recent.length, 0))}</span>
    </span>
  );
}
