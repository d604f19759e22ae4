import { SquareFillIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import type { Client } from '#client';
import { useSession } from '../../api/session';
import { hrefOf, useRoute } from '../../shell/route';
import { causeOf } from '../../values/cause';
import { duration } from '../../values/format';
import { clipped } from '../../values/json';
import { Author, useNow } from '../../values/labels';
import { WriteDialog } from '../../widgets/dialogs';
import { textAt } from '../fields';
import { Failure } from '../outcome';
import { StatusBadge } from '../status';
import { Continuation, LinkedRun, repetitionId } from './continuation';
import { Effects } from './effects';
import { Callers, Children } from './family';
import type { ShownRun } from './reader';
import { QuestionCard } from './question-card';
import type { StoredRun } from './stored-run';
import { Waits } from './waits';
import { Firing, TakenMessages } from './wakes';
import { Timeline } from './waterfall';

/** An idle worker claims a run within milliseconds. */
const UNCLAIMED_MS = 5_000;
const QUESTIONS = 20;

/** The questions, the state and the controls of a run. `all` are the shown runs of its thread. */
export function RunView({ shown, all }: { shown: ShownRun; all: readonly ShownRun[] }): ReactNode {
  const { ns, run: target } = useRoute();
  const { run, sentBy, stoppedBy, isBehind, dueMs } = shown;
  const { id, status, attempts, questions } = run.body;
  const [worker, error] = [textAt(run.body, 'worker'), textAt(run.body, 'error')];
  const isLive = useSession().may('WATCH', ns);
  const isRepeated = run.state === 'failed' && all.some((one) => one.run.body.id === repetitionId(run));
  const isTarget = id === target && all.length > 1;
  return (
    <section className="turn run stack" aria-label={`Run ${id}`} aria-current={isTarget}>
      {[
        ...run.answers.slice(-QUESTIONS),
        ...run.timedOut.slice(-QUESTIONS),
        ...questions.slice(0, QUESTIONS),
      ].map((question) => (
        <QuestionCard key={question.id} ns={ns} run={run} question={question} />
      ))}
      {error !== undefined && status === 'failed' && (
        <Failure error={error} isSettled={isRepeated || run.state === 'retried'} />
      )}
      <div className="row wrap muted state">
        <StatusBadge status={run.state} />
        <a className="link muted clip" href={hrefOf({ view: 'objects', ns, id: run.stored.id })}>
          Run {clipped(id, 10)}
        </a>
        {attempts > 0 && <span>Attempt {attempts}</span>}
        <Name label="Agent" name={run.agent} />
        <Name label="Worker" name={worker} />
        {run.parent === undefined ? <Name label="Sent by" name={sentBy} /> : <Callers ns={ns} run={run} />}
        {run.trigger !== undefined && <Firing ns={ns} run={run} />}
        <Name label="Topic" name={run.topic} />
        {run.takenBy !== undefined && <LinkedRun ns={ns} id={run.takenBy} label="Taken by" />}
        <Name label="Stopped by" name={status === 'done' ? undefined : stoppedBy} />
        {run.continues !== undefined && <LinkedRun ns={ns} id={run.continues} label="Continues" />}
        {run.successor !== undefined && <LinkedRun ns={ns} id={run.successor} label="Continued by" />}
        <Waits run={run} isBehind={isBehind} />
        {!isLive && status === 'running' && <span>Live output needs a token with WATCH</span>}
        <Stop ns={ns} run={run} />
        <Continuation ns={ns} run={run} isRepeated={isRepeated} />
      </div>
      {error !== undefined && !run.isFinished && (
        <small className="clip" title={causeOf(error)}>
          Last failure: {causeOf(error)}
        </small>
      )}
      {dueMs !== undefined && <Unclaimed dueMs={dueMs} run={run} />}
      {run.hasChildren && <Children ns={ns} run={run} />}
      {attempts > 0 && <TakenMessages ns={ns} run={run} />}
      {attempts > 0 && <Effects ns={ns} shown={shown} />}
      <Timeline ns={ns} run={run} isOpenAtFirst={id === target} />
    </section>
  );
}

function Name({ label, name }: { label: string; name: string | undefined }): ReactNode {
  return (
    name !== undefined && (
      <span className="clip">
        {label} <Author name={name} />
      </span>
    )
  );
}

function Unclaimed({ dueMs, run: { body, agent } }: { dueMs: number; run: StoredRun }): ReactNode {
  const ms = useNow() - dueMs;
  if (ms < -1_000) return <small>The next attempt starts in {duration(-ms)}.</small>;
  if (ms < UNCLAIMED_MS) return null;
  return (
    <p className="notice warn">
      {body.status === 'running'
        ? 'The worker has lost its lease, and no other has taken this run.'
        : `No worker has taken this run for ${duration(ms)}.`}{' '}
      Start a worker for {agent === undefined ? 'this namespace' : `the agent ${agent}`}, or raise the
      concurrency of the busy ones.
    </p>
  );
}

/** Stays mounted after the run has ended, so that an open dialog can report that. */
function Stop({ ns, run }: { ns: string; run: StoredRun }): ReactNode {
  const { may } = useSession();
  const [isAsking, setIsAsking] = useState(false);
  const mayStop = may('PUT', ns);
  const write = async (client: Client): Promise<void> => {
    const { status } = await client.runs(ns).stop(run.body.id);
    if (status === 'done' || status === 'failed')
      throw new Error('The run has already ended, so nothing was changed.');
  };
  return (
    <>
      {!run.isFinished && !run.isStopping && (
        <button
          className="small"
          disabled={!mayStop}
          title={mayStop ? undefined : 'Stopping needs a token with PUT'}
          onClick={() => setIsAsking(true)}
        >
          <SquareFillIcon size={12} /> Stop
        </button>
      )}
      {isAsking && (
        <WriteDialog
          title={`Stop run ${run.body.id}`}
          verb="Stop the run"
          isDestructive
          write={write}
          onClose={() => setIsAsking(false)}
        >
          <p>
            The run keeps its output, and can’t be continued. {run.hasChildren && 'Its children stop, too. '}
            The next run of its thread starts.
          </p>
        </WriteDialog>
      )}
    </>
  );
}
