// The two ways to repeat a failed run, and the links between a run and its successor.
import { ReplyIcon, SyncIcon } from '@primer/octicons-react';
import { type ReactNode, useState } from 'react';
import { useRead } from '../../api/reads';
import { useSession } from '../../api/session';
import { clipped } from '../../values/json';
import { useWrite } from '../../widgets/dialogs';
import { Problem } from '../../widgets/notices';
import type { SelectedRun } from './retries';
import { RetryDialog } from './retry-dialog';
import { runId, runsIn, type StoredRun } from './stored-run';
import { hrefOfRun } from './threads';

interface Props {
  readonly ns: string;
  readonly run: StoredRun;
}

/** The id is the same for every operator and every click, so the input is sent only once. */
export const repetitionId = ({ body }: StoredRun): string => `again-${body.key}`;

/** The successor of a child has another thread, so the link needs a read. */
export function LinkedRun({ ns, id, label }: { ns: string; id: string; label: string }): ReactNode {
  const { data = [] } = useRead(['linked', ns, id], (client) => client.namespace(ns).getMany([runId(id)]));
  const [run] = runsIn(data);
  const text = (
    <>
      {label} run <bdi>{clipped(id, 10)}</bdi>
    </>
  );
  return run ? (
    <a className="link clip" href={hrefOfRun(ns, run.body)}>
      {text}
    </a>
  ) : (
    <span className="clip">{text}</span>
  );
}

/** Stays mounted after the retry, so that its dialog can report the result. `isRepeated`: the input was sent again. */
export function Continuation({ ns, run, isRepeated }: Props & { isRepeated: boolean }): ReactNode {
  const maySend = useSession().may('PUT', ns);
  const [selection, setSelection] = useState<readonly SelectedRun[]>();
  const { id, thread, status } = run.body;
  const parent = run.parent ?? null;
  return (
    <>
      {isRepeated && <span>Sent again</span>}
      {run.state === 'failed' && !isRepeated && (
        <span className="row wrap end grow actions">
          <button
            className="small"
            disabled={!maySend}
            title={maySend ? 'Continue after the stored effects' : 'Retrying needs a token with PUT'}
            onClick={() => setSelection([{ namespace: ns, id, thread, status, parent }])}
          >
            <SyncIcon size={12} /> {parent === null ? 'Retry…' : 'Retry its root…'}
          </button>
          {/* The output of a repeated child would not reach its parent. */}
          {parent === null && <Repeat ns={ns} run={run} />}
        </span>
      )}
      {selection && <RetryDialog selection={selection} onClose={() => setSelection(undefined)} />}
    </>
  );
}

function Repeat({ ns, run }: Props): ReactNode {
  const maySend = useSession().may('PUT', ns);
  // With `retryOf`, the effects get the idempotency keys of the first run.
  const { id: retryOf, thread, input, metadata, retention_seconds, timeout_ms } = run.body;
  const timeoutSeconds = timeout_ms ? Number(timeout_ms) / 1_000 : undefined;
  const message = run.topic === undefined ? {} : ({ ifBusy: 'join', topic: run.topic } as const);
  const { mutate, error, isPending } = useWrite((client) =>
    client.runs(ns, { retentionSeconds: Number(retention_seconds) }).send(thread, input, {
      id: repetitionId(run),
      retryOf,
      agent: run.agent,
      metadata,
      timeoutSeconds,
      ...message,
    }),
  );
  return (
    <>
      <button
        className="small"
        disabled={!maySend || isPending}
        title={maySend ? 'Start over: send the input as a new run' : 'Sending needs a token with PUT'}
        onClick={() => mutate()}
      >
        <ReplyIcon size={12} /> Send again
      </button>
      <Problem error={error} />
    </>
  );
}
