import { useState } from 'react';
import { type Client, type Erasure, type Filter, stringifyJson } from '#client';
import { SessionLogs } from '../../../../sdks/typescript/client/src/session-log/index.js';
import { useRead } from '../api/reads';
import { navigate, useRoute } from '../shell/route';
import { count, dayAndClock } from '../values/format';
import { Modal, WriteDialog } from '../widgets/dialogs';
import { Problem } from '../widgets/notices';
import { decoderOf } from './decoders';
import { download } from './download';

const PROGRESS_MS = 500;
const STATES = {
  removing: 'Removing the data…',
  queued: 'No request returns the data any more. Waiting for the nodes to rewrite their files…',
  rewriting: 'The nodes are rewriting their files…',
  done: 'Erased from the files of every node.',
};

interface Props {
  readonly id: string;
  readonly title: string;
  /** The thread of its runs, if it has any. */
  readonly thread: string | undefined;
  readonly onClose: () => void;
}

/** Deletes a conversation with its runs, and optionally erases their history. */
export function RemoveDialog({ id, title, thread, onClose }: Props) {
  const { ns } = useRoute();
  const [erases, setErases] = useState(false);
  const [erasures, setErasures] = useState<readonly Erasure[]>();
  const leave = () => navigate({ id: undefined, step: undefined });
  const write = async (client: Client) => {
    const runs = thread === undefined ? undefined : await deleteRuns(client, ns, thread);
    const prefix = await (await decoderOf(id))!.delete(client, ns, id);
    if (!erases) return leave();
    const ofRuns = runs ? [await client.erase(ns, runs)] : [];
    setErasures([await new SessionLogs(client, ns, { framework: 'console' }).erase(prefix), ...ofRuns]);
  };
  if (erasures) return <Receipt started={erasures} title={title} onClose={leave} />;
  return (
    <WriteDialog
      title={`Delete ${title}`}
      verb={erases ? 'Erase' : 'Delete'}
      isDestructive
      write={write}
      onClose={onClose}
      onWritten={() => undefined}
    >
      <p>
        This stops its runs, and deletes the conversation with all its steps and runs. Stop any other agent on
        it first, or that starts a new one with this id.
      </p>
      <label className="choice">
        <input type="checkbox" checked={erases} onChange={({ target }) => setErases(target.checked)} />
        <span>
          Also erase it from the history, the log and snapshots
          <br />
          <small>This can’t be undone. You get a receipt.</small>
        </span>
      </label>
    </WriteDialog>
  );
}

/** Returns the filter of the deleted objects. Ends unfinished runs first, whose workers would write the conversation again. */
async function deleteRuns(client: Client, ns: string, thread: string): Promise<Filter> {
  await client.runs(ns).terminate(thread);
  const filter = { prefix: 'runs/', tags: { thread } };
  while ((await client.namespace(ns).deleteMatching(filter)).more);
  return filter;
}

interface ReceiptProps extends Pick<Props, 'title' | 'onClose'> {
  /** The erasure of the conversation, and that of its runs if it had any. */
  readonly started: readonly Erasure[];
}

function Receipt({ started, title, onClose }: ReceiptProps) {
  const ids = started.map(({ id }) => id);
  const [isDone, setIsDone] = useState(false);
  const { data: erasures = started, error } = useRead(
    ['erasure', ...ids],
    (client) => Promise.all(started.map(({ ns, id }) => client.namespace(ns).erasure(id))),
    {
      everyMs: isDone ? undefined : PROGRESS_MS,
    },
  );
  const { receipt, state } = erasures.find((one) => !one.receipt) ?? erasures[0]!;
  const versions = erasures.reduce((sum, one) => sum + one.versions, 0);
  const file = { ...erasures[0], runs: erasures[1] };
  if (receipt && !isDone) setIsDone(true);
  return (
    <Modal title={`Erasure of ${title}`} onClose={onClose} hasDraft>
      <p className={receipt ? 'notice good' : 'notice warn'} role="status">
        {STATES[state]}
      </p>
      <dl className="facts">
        <dt>Erasure</dt>
        <dd>
          <code>{ids.join(', ')}</code>
        </dd>
        <dt>Erased</dt>
        <dd>{count(versions, 'version')} of objects, with the streams that they own</dd>
        {receipt && (
          <>
            <dt>Confirmed by</dt>
            <dd>
              {receipt.nodes.map(({ node, erased_at }) => `${node} (${dayAndClock(erased_at)})`).join(', ')}
            </dd>
            <dt>Not covered</dt>
            <dd>{receipt.not_covered.join(', ').replaceAll('_', ' ').replace('streams', 'other streams')}</dd>
          </>
        )}
      </dl>
      <Problem error={error} />
      <div className="row end">
        <button onClick={onClose}>Close</button>
        <button
          className="primary"
          disabled={!receipt}
          onClick={() => download(`erasure-${ids[0]}`, stringifyJson(file, 2))}
        >
          Download the receipt
        </button>
      </div>
    </Modal>
  );
}
