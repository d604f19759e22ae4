import type { ReactNode } from 'react';
import { count, dayAndClock } from '../../values/format';
import { Author } from '../../values/labels';
import { listAt, textAt } from '../fields';
import { isName, isReceive, type StoredRun, timeAt } from './stored-run';

const SLEEPS = 5;

/** The things that a run waits for, except answers. `isBehind`: an earlier run of its thread is unfinished. */
export function Waits({ run, isBehind }: { run: StoredRun; isBehind?: boolean }): ReactNode {
  const { body, agent, state } = run;
  if (run.isFinished) return null;
  if (run.isDelayed)
    return (
      <span>
        Delayed <Until ts={timeAt(body, 'start_at')} />
      </span>
    );
  if (isBehind) return <span>Waits for an earlier run</span>;
  const children = listAt(body, 'children').filter(isName).length;
  return (
    <>
      {state === 'queued' && agent !== undefined && (
        <span className="clip">
          Waits for a worker of agent <Author name={agent} />
        </span>
      )}
      {listAt(body, 'sleeps')
        .slice(0, SLEEPS)
        .map((sleep, index) => (
          <span key={index} className="clip">
            {sleepText(sleep)} (<bdi>{textAt(sleep, 'id')}</bdi>) <Until ts={timeAt(sleep, 'until')} />
          </span>
        ))}
      {children > 0 && <span>Waits for {count(children, 'child run')}</span>}
    </>
  );
}

function sleepText(sleep: unknown): ReactNode {
  if (!isReceive(sleep)) return 'Sleeps';
  const topic = textAt(sleep, 'topic');
  if (topic === undefined) return 'Waits for a message';
  return (
    <>
      Waits for a message with topic <bdi>{topic}</bdi>
    </>
  );
}

export function Until({ ts }: { ts: string | undefined }): ReactNode {
  return (
    ts !== undefined && (
      <time dateTime={ts} title={ts}>
        until {dayAndClock(ts)}
      </time>
    )
  );
}
