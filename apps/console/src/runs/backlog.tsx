import type { ReactNode } from 'react';
import type { AgentRuns } from '../api/runs';
import { hrefOf } from '../shell/route';
import { duration, number } from '../values/format';
import { useNow } from '../values/labels';
import { Pager, usePagesOf } from '../widgets/controls';
import { isOld, type Overview } from './overview';

const ROWS = 6;

export const hrefOfAgent = ({ namespace, agent }: AgentRuns, status?: string): string =>
  hrefOf({ view: 'runs', q: namespace, agent: agent ?? undefined, status });

export function Backlog({ overview: { agents, more_agents: more } }: { overview: Overview }): ReactNode {
  const { items, paging, next } = usePagesOf(agents, ROWS);
  const nowMs = useNow();
  return (
    <section className="card sheet" aria-label="Backlog">
      <h2>Backlog by namespace and agent</h2>
      {agents.length === 0 && <p className="muted">No run is unfinished.</p>}
      {agents.length > 0 && (
        <div className="scroll grow">
          <table>
            <thead>
              <tr>
                <th>Namespace</th>
                <th>Agent</th>
                <th className="number">Queued</th>
                <th className="number">Oldest</th>
                <th className="number wide-only">Running</th>
                <th className="number wide-only">Failed</th>
              </tr>
            </thead>
            <tbody>
              {items.map((row) => (
                <Row key={hrefOfAgent(row)} row={row} nowMs={nowMs} />
              ))}
            </tbody>
          </table>
        </div>
      )}
      <Pager paging={paging} next={next}>
        {more > 0 && `A narrower pattern shows the other ${number(more)}.`}
      </Pager>
    </section>
  );
}

function Row({ row, nowMs }: { row: AgentRuns; nowMs: number }): ReactNode {
  const { namespace, agent, queued, running, failed, oldest_due_at: dueAt, max_running: limit } = row;
  return (
    <tr>
      <td>
        <a className="item clip" href={hrefOfAgent(row)}>
          {namespace}
        </a>
      </td>
      <td className="muted">
        <bdi>{agent ?? '–'}</bdi>
      </td>
      <td className="number">{number(queued)}</td>
      <td className="number">
        <span className={isOld(row, nowMs) ? 'badge warn' : 'muted'}>
          {dueAt === null ? '–' : duration(nowMs - Date.parse(dueAt))}
        </span>
      </td>
      <td className="number wide-only">
        {number(running)}
        {limit !== null && <small title="max_running of the namespace"> (max {number(limit)})</small>}
      </td>
      <td className="number wide-only">
        {failed > 0 ? <span className="badge bad">{number(failed)}</span> : 0}
      </td>
    </tr>
  );
}
