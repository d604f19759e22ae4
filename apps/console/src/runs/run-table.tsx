import type { ReactNode } from 'react';
import { keyOfRun, type ListedRun } from '../api/runs';
import type { RunState } from '../conversations/runs/stored-run';
import { hrefOfRun } from '../conversations/runs/threads';
import { StatusBadge } from '../conversations/status';
import { causeOf } from '../values/cause';
import { count, dayAndClock, exactDuration } from '../values/format';
import { clipped } from '../values/json';
import { Relative, useNow } from '../values/labels';

interface Props {
  readonly runs: readonly ListedRun[];
  readonly selected: readonly ListedRun[];
  readonly onSelect: (runs: readonly ListedRun[]) => void;
}

export const mayRetry = ({ status, successor }: ListedRun): boolean => status === 'failed' && !successor;

export function RunTable({ runs, selected, onSelect }: Props): ReactNode {
  const failed = runs.filter(mayRetry);
  const toggle = (run: ListedRun): void =>
    onSelect(selected.includes(run) ? selected.filter((one) => one !== run) : [...selected, run]);
  return (
    <div className="scroll">
      <table className="runs" aria-label="Runs">
        <thead>
          <tr>
            <th>
              <input
                type="checkbox"
                aria-label="Select the failed runs of this page"
                disabled={failed.length === 0}
                checked={failed.length > 0 && selected.length === failed.length}
                onChange={({ target }) => onSelect(target.checked ? failed : [])}
              />
            </th>
            <th>Thread</th>
            <th className="wide-only">Run</th>
            <th>Namespace</th>
            <th className="wide-only">Agent</th>
            <th>Status</th>
            <th className="wide-only">Cause or wait</th>
            <th className="number wide-only">Duration</th>
            <th className="number wide-only">Changed</th>
          </tr>
        </thead>
        <tbody>
          {runs.map((run) => (
            <Row key={keyOfRun(run)} run={run} isSelected={selected.includes(run)} onToggle={toggle} />
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface RowProps {
  readonly run: ListedRun;
  readonly isSelected: boolean;
  readonly onToggle: (run: ListedRun) => void;
}

function Row({ run, isSelected, onToggle }: RowProps): ReactNode {
  const { namespace, id, thread, agent, parent, topic, trigger } = run;
  return (
    <tr>
      <td>
        {mayRetry(run) && (
          <label>
            <input
              type="checkbox"
              aria-label={`Select run ${id} of ${namespace}`}
              checked={isSelected}
              onChange={() => onToggle(run)}
            />
          </label>
        )}
      </td>
      <td>
        <a data-row className="item clip" href={hrefOfRun(namespace, run)}>
          <bdi>{parent === null ? thread : `Child ${thread.slice(0, 8)}`}</bdi>
          {trigger && (
            <small>
              {' '}
              Trigger <bdi>{trigger.id}</bdi>
            </small>
          )}
          {topic && (
            <small>
              {' '}
              Topic <bdi>{topic}</bdi>
            </small>
          )}
        </a>
      </td>
      <td className="muted wide-only" title={id}>
        <bdi>{clipped(id, 16)}</bdi>
      </td>
      <td>{namespace}</td>
      <td className="muted wide-only">
        <bdi>{agent ?? '–'}</bdi>
      </td>
      <td>
        <StatusBadge status={stateOf(run)} />
      </td>
      <td className="muted wide-only reason">
        <bdi>{reasonOf(run)}</bdi>
      </td>
      <td className="number wide-only">
        <Duration run={run} />
      </td>
      <td className="number muted wide-only">
        <Relative ts={run.updated_at} />
      </td>
    </tr>
  );
}

/** A retry has changed its failed run, so that one no longer has the time of its end. */
function Duration({ run }: { run: ListedRun }): ReactNode {
  const nowMs = useNow();
  if (run.successor) return '–';
  const isFinished = ['done', 'stopped', 'failed'].includes(run.status);
  return exactDuration((isFinished ? Date.parse(run.updated_at) : nowMs) - Date.parse(run.created_at));
}

function stateOf({ status, successor, taken_by: takenBy, waits_for: waits }: ListedRun): RunState {
  if (takenBy) return 'taken';
  if (status === 'failed' && successor) return 'retried';
  const types = new Set(waits.map(({ type }) => type));
  if (status !== 'queued' || types.has('worker')) return status;
  if (types.has('delay')) return 'delayed';
  if (types.has('child')) return 'calling';
  return types.has('message') ? 'receiving' : 'sleeping';
}

function reasonOf({ status, error, taken_by: takenBy, waits_for: waits }: ListedRun): string {
  if (takenBy) return `Taken by run ${clipped(takenBy, 10)}`;
  const cause = causeOf(error ?? '');
  if (status === 'failed') return cause;
  const children = waits.filter(({ type }) => type === 'child').length;
  const [wait] = waits;
  if (!wait) return '';
  const until = Number.isNaN(Date.parse(wait.until ?? '')) ? '' : ` until ${dayAndClock(wait.until!)}`;
  const texts = {
    delay: `Delayed${until}`,
    retry: `Backs off${until}: ${cause}`,
    worker: 'Waits for a worker',
    question: `Waits for an answer (${wait.name})${until}`,
    sleep: `Sleeps (${wait.name})${until}`,
    message: `Waits for a message (${wait.name})${until}`,
    child: `Waits for ${count(children, 'child run')}`,
  };
  return texts[wait.type];
}
