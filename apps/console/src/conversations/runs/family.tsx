// The children of a run as a tree, and the links from a child to its callers.
import { ChevronDownIcon, ChevronRightIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import { LIVE, useRead } from '../../api/reads';
import { hrefOf } from '../../shell/route';
import { number } from '../../values/format';
import { Author } from '../../values/labels';
import { Problem } from '../../widgets/notices';
import { textAt } from '../fields';
import { StatusBadge } from '../status';
import { isName, RUN, runId, runsIn, type StoredRun } from './stored-run';
import { keyOfThread } from './threads';
import { Waits } from './waits';

interface Props {
  readonly ns: string;
  readonly run: StoredRun;
}

/** The server's limit on the descendants of a run. */
const CHILDREN = 1_000;
const ROWS = 20;
/** Each open branch is a query, so at most this many branches of a level are open from the start. */
const OPEN_BRANCHES = 6;
/** Without inputs and outputs. */
const FIELDS =
  'format id thread status questions answers parent_name children sleeps start_at successor'.split(' ');

const nameOf = ({ body }: StoredRun): string => textAt(body, 'parent_name') ?? body.thread;

function RunLink({ ns, run }: Props): ReactNode {
  return (
    <a className="link clip" href={hrefOf({ view: 'conversations', ns, id: keyOfThread(run.body.thread) })}>
      <bdi>{nameOf(run)}</bdi>
    </a>
  );
}

export function Children({ ns, run, branches = OPEN_BRANCHES }: Props & { branches?: number }): ReactNode {
  const [rows, setRows] = useState(ROWS);
  const { created_seq: createdSeq } = run.stored;
  const { data: children = [], error } = useRead([LIVE, 'children', ns, run.body.id], async (client) => {
    const query = { type: RUN, tags: { parent: run.body.id }, fields: FIELDS };
    const all = await client.namespace(ns).query(query, { limit: CHILDREN, pageSize: CHILDREN }).all();
    // A deleted run with the same id may have left its children.
    return runsIn(all.filter((one) => one.created_seq >= createdSeq)).sort(
      (a, b) =>
        a.stored.created_seq - b.stored.created_seq ||
        nameOf(a).localeCompare(nameOf(b), 'en', { numeric: true }),
    );
  });
  const share = branches / children.filter(({ hasChildren }) => hasChildren).length;
  return (
    <>
      <Problem error={error} />
      <ul className="run-tree" aria-label={`Children of ${nameOf(run)}`}>
        {children.slice(0, rows).map((child) => (
          <Child key={child.body.id} ns={ns} run={child} branches={share} />
        ))}
        {children.length > rows && (
          <li>
            <div className="row">
              <button className="link" onClick={() => setRows(rows * 5)}>
                Show more of {number(children.length)}
              </button>
            </div>
          </li>
        )}
      </ul>
    </>
  );
}

function Child({ ns, run, branches }: Props & { branches: number }): ReactNode {
  const [choice, setChoice] = useState<boolean>();
  const isOpen = run.hasChildren && (choice ?? branches >= 1);
  return (
    <li>
      <div className="row wrap muted">
        <RunLink ns={ns} run={run} />
        {run.hasChildren && (
          <button
            className="link muted"
            aria-label={`Show the children of ${nameOf(run)}`}
            aria-expanded={isOpen}
            onClick={() => setChoice(!isOpen)}
          >
            {isOpen ? <ChevronDownIcon /> : <ChevronRightIcon />}
          </button>
        )}
        <StatusBadge status={run.state} />
        {run.agent !== undefined && run.state !== 'queued' && <Author name={run.agent} />}
        <Waits run={run} />
      </div>
      {/* Clients can write a run that is its own parent, so the share must shrink with each level. */}
      {isOpen && <Children ns={ns} run={run} branches={branches - 1} />}
    </li>
  );
}

/** Links to the parent of a child and, if that is a child too, to the run that was sent. */
export function Callers({ ns, run }: Props): ReactNode {
  const ids = [...new Set([textAt(run.body, 'root'), run.parent])].filter(isName).map(runId);
  const { data = [] } = useRead(['callers', ns, ids], (client) => client.namespace(ns).getMany(ids));
  const callers = runsIn(data);
  return (
    <span className="clip">
      Called by{' '}
      {callers.map((caller, index) => (
        <span key={caller.body.id}>
          {index > 0 && ' › '}
          <RunLink ns={ns} run={caller} />
        </span>
      ))}
      {callers.length === 0 && <bdi>run {run.parent}</bdi>}
    </span>
  );
}
