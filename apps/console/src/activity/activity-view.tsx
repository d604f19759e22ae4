import { LockIcon, PauseIcon, PlayIcon, PulseIcon } from '@primer/octicons-react';
import { memo, startTransition, useRef, useState } from 'react';
import type { Client } from '#client';
import { useChanges, useInterval, useLiveReads } from '../api/changes';
import { type Commit, listing } from '../api/reads';
import { useSession } from '../api/session';
import { hrefOf, useRoute } from '../shell/route';
import { clock, count } from '../values/format';
import { Author } from '../values/labels';
import { FilterBox, ItemLink } from '../widgets/controls';
import { Empty, FirstPut, Problem } from '../widgets/notices';
import { type Entry, matching, record, TAIL_CHANGES } from './tail';
import { WorkInProgress } from './work-in-progress';

const ROWS = 50;
const GROUPS = 12;
const GROUP_ROWS = 4;
const DRAW_MS = 500;
const GROUPINGS = [
  [undefined, 'Newest'],
  ['author', 'By author'],
  ['trace', 'By trace'],
] as const;
const TONES = { created: 'good', claimed: 'warn', updated: '', deleted: 'bad', expired: 'bad' };

export function ActivityView() {
  const route = useRoute();
  const { ns, id, q = '', group } = route;
  const [isPaused, setIsPaused] = useState(false);
  const { entries, error } = useTail(ns, isPaused);
  const shown = matching(entries ?? [], q);
  const mayWatch = useSession().may('WATCH', ns);
  return (
    <>
      <div className="row wrap">
        <FilterBox placeholder="Author, id, trace, action or value" />
        <nav className="segments" aria-label="Grouping">
          {GROUPINGS.map(([name, title]) => (
            <a key={title} href={hrefOf({ ...route, group: name })} aria-current={name === group}>
              {title}
            </a>
          ))}
        </nav>
        <button onClick={() => setIsPaused(!isPaused)}>
          {isPaused ? <PlayIcon /> : <PauseIcon />} {isPaused ? 'Resume' : 'Pause'}
        </button>
      </div>
      <Problem error={error} />
      <div className="activity">
        <div className="card sheet">
          {!mayWatch && <Empty icon={LockIcon} title="Live changes need a token with WATCH" />}
          {shown.length > 0 && <Changes entries={shown} group={group} />}
          {entries && shown.length === 0 && (
            <Empty icon={PulseIcon} title={q ? 'No recent change matches' : 'Waiting for changes'}>
              {!q && <FirstPut ns={ns} />}
            </Empty>
          )}
        </div>
        {id ? <LivePanel /> : <WorkInProgress />}
      </div>
    </>
  );
}

/** Only an open object needs live reads in this view. */
function LivePanel() {
  useLiveReads(useRoute().ns);
  return null;
}

/** Collects changes as they arrive, and draws them at a fixed rate. */
function useTail(ns: string, isPaused: boolean) {
  const tail = useRef<Entry[]>(undefined);
  const [entries, setEntries] = useState<readonly Entry[]>();
  const error = useChanges(
    ns,
    (event) => {
      tail.current ??= [];
      if (event.type === 'PUT' || event.type === 'DELETE') record(tail.current, event);
    },
    (client) => {
      tail.current = undefined;
      return recentPosition(client, ns);
    },
  );
  useInterval(() => {
    const { current } = tail;
    if (!isPaused && current && (!entries || current[0] !== entries[0]))
      startTransition(() => setEntries([...current]));
  }, DRAW_MS);
  return { entries, error };
}

/** The start of the newest commits that fit into the tail. */
async function recentPosition(client: Client, ns: string): Promise<number | undefined> {
  const { items } = await listing<Commit>(client, ns, 'commits', { select: 'newest', limit: 200 });
  let changes = 0;
  const excess = items.findLast((commit) => (changes += commit.changes) > TAIL_CHANGES);
  return excess ? excess.commit_seq + 1 : items[0]?.commit_seq;
}

function Changes({ entries, group }: { entries: readonly Entry[]; group: string | undefined }) {
  const [limit, setLimit] = useState(ROWS);
  return (
    <div className="scroll">
      <table className="changes" aria-label="Changes">
        <thead>
          <tr>
            <th>Time</th>
            <th>Author</th>
            <th>Action</th>
            <th>Object</th>
            <th>Fields</th>
          </tr>
        </thead>
        {group === 'author' || group === 'trace' ? (
          <Groups entries={entries} by={group} />
        ) : (
          <tbody>{rowsOf(entries, limit)}</tbody>
        )}
      </table>
      {!group && entries.length > limit && (
        <div className="pager row">
          <button className="link" onClick={() => setLimit(limit + ROWS)}>
            Show older changes
          </button>
        </div>
      )}
    </div>
  );
}

/** The most recently active groups, ordered by name so that they keep their places. */
function Groups({ entries, by }: { entries: readonly Entry[]; by: 'author' | 'trace' }) {
  const { view, ns } = useRoute();
  const names = [...new Set(entries.map((entry) => entry[by]))].slice(0, GROUPS).sort();
  return names.map((name) => {
    const members = entries.filter((entry) => entry[by] === name);
    return (
      <tbody key={name ?? ''}>
        <tr>
          <th colSpan={5} scope="rowgroup">
            {name ? (
              <a className="link" href={hrefOf({ view, ns, q: name })}>
                {name}
              </a>
            ) : (
              `No ${by}`
            )}{' '}
            · {count(members.length, 'recent change')}
          </th>
        </tr>
        {rowsOf(members, GROUP_ROWS)}
      </tbody>
    );
  });
}

const rowsOf = (entries: readonly Entry[], limit: number) =>
  entries.slice(0, limit).map((entry) => <Row key={entry.key} entry={entry} />);

const Row = memo(function Row({ entry: { ts, author, action, id, summary } }: { entry: Entry }) {
  return (
    <tr>
      <td className="muted">{clock(ts)}</td>
      <td>
        <Author name={author} />
      </td>
      <td>
        <span className={`badge ${TONES[action]}`}>{action}</span>
      </td>
      <td>
        <ItemLink id={id} />
      </td>
      <td className="muted">{summary}</td>
    </tr>
  );
});
