import { type ReactNode, useEffect, useRef, useState } from 'react';
import { ConflictError } from '#client';
import { useRead } from '../../api/reads';
import { keyOfRun } from '../../api/runs';
import { count, namespacesOf, number } from '../../values/format';
import { Modal, useWrite } from '../../widgets/dialogs';
import { messageOf, ReadState } from '../../widgets/notices';
import { planRetries, type Refusal, type RetryPlan, type SelectedRun, sendRetries, stepOf } from './retries';
import { hrefOfRun } from './threads';

const ROWS = 20;

interface Props {
  readonly selection: readonly SelectedRun[];
  readonly onClose: () => void;
}

/** Shows the number of runs, and then the result of their retry. Closing it stops the retries that were not sent yet. */
export function RetryDialog({ selection, onClose }: Props): ReactNode {
  const read = useRead(['retry-plan'], (client, signal) => planRetries(client, selection, signal));
  // A later read, as after a change of the focus, must not change the count that the user confirms.
  const [plan, setPlan] = useState<RetryPlan>();
  if (!plan && read.data && read.isFetchedAfterMount) setPlan(read.data);
  return (
    <Modal title="Retry failed runs" hasDraft onClose={onClose}>
      {plan ? <Retries plan={plan} onClose={onClose} /> : <ReadState read={read} />}
    </Modal>
  );
}

function Retries({ plan, onClose }: Pick<Props, 'onClose'> & { plan: RetryPlan }): ReactNode {
  const { roots, children, skipped } = plan;
  const [retried, setRetried] = useState(0);
  const [refusals, setRefusals] = useState<readonly Refusal[]>([]);
  const lasting = refusals.filter((refusal) => stepOf(refusal) !== undefined);
  const stop = useRef<AbortController>(undefined);
  useEffect(() => () => stop.current?.abort(), []);
  const { mutate, isIdle, isPending } = useWrite((client) => {
    // The second round repeats the steps whose stored errors have caused refusals.
    const retries =
      lasting.length > 0
        ? lasting.map((refusal) => ({ run: refusal.run, fromStep: stepOf(refusal) }))
        : roots.map((run) => ({ run }));
    setRefusals((earlier) => earlier.filter((refusal) => !lasting.includes(refusal)));
    stop.current = new AbortController();
    return sendRetries(client, retries, stop.current.signal, (refusal) =>
      refusal ? setRefusals((earlier) => [...earlier, refusal]) : setRetried((earlier) => earlier + 1),
    );
  });
  const isAsking = isIdle && roots.length > 0;
  return (
    <>
      {isAsking && (
        <p>
          <strong>{count(roots.length, 'run')}</strong> in {namespacesOf(roots)} will continue. Stored
          effects, answers and finished children are not repeated.
          {children > 0 && ` This includes the roots of ${count(children, 'selected child run')}.`}
        </p>
      )}
      {roots.length === 0 && <p>No run can be retried.</p>}
      {!isIdle && (
        <p role="status">
          <strong>
            Retried {number(retried)} of {count(roots.length, 'run')}
            {isPending ? '…' : '.'}
          </strong>
        </p>
      )}
      <Refusals title="Refused" refusals={refusals} onOpen={onClose} />
      {lasting.length > 0 && (
        <small>
          A retry from the failed step repeats that step and all later ones, with the same idempotency keys.
          Check first that no later step has undone an earlier one, as a refund does.
        </small>
      )}
      {refusals.some((refusal) => refusal.error instanceof ConflictError && !lasting.includes(refusal)) && (
        <small>To start a refused run over, open it and select Send again. That repeats its steps.</small>
      )}
      <Refusals title="Skipped" refusals={skipped} onOpen={onClose} />
      <div className="row end">
        {/* The second click of a double click must not hit the button that has moved under the pointer. */}
        <button onClick={({ detail }) => detail > 1 || onClose()}>
          {isAsking ? 'Cancel' : isPending ? 'Stop' : 'Close'}
        </button>
        {lasting.length > 0 && !isPending && (
          <button className="primary" onClick={({ detail }) => detail > 1 || mutate()}>
            Retry {count(lasting.length, 'run')} from the failed step
          </button>
        )}
        {isAsking && (
          <button className="primary" onClick={({ detail }) => detail > 1 || mutate()}>
            Retry {count(roots.length, 'run')}
          </button>
        )}
      </div>
    </>
  );
}

interface RefusalsProps {
  readonly title: string;
  readonly refusals: readonly Refusal[];
  readonly onOpen: () => void;
}

function Refusals({ title, refusals, onOpen }: RefusalsProps): ReactNode {
  const [rows, setRows] = useState(ROWS);
  if (refusals.length === 0) return null;
  return (
    <section className="card sheet refusals" aria-label={title}>
      <h2>
        {title}: {number(refusals.length)}
      </h2>
      <ul className="list scroll">
        {refusals.slice(0, rows).map(({ run, error }) => (
          <li key={keyOfRun(run)}>
            <a className="link item clip" href={hrefOfRun(run.namespace, run)} onClick={onOpen}>
              {run.namespace} · <bdi>{run.id}</bdi>
            </a>
            <small>{messageOf(error)}</small>
          </li>
        ))}
        {refusals.length > rows && (
          <li>
            <button className="link" onClick={() => setRows(rows * 5)}>
              Show more
            </button>
          </li>
        )}
      </ul>
    </section>
  );
}
