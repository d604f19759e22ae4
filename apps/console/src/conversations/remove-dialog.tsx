import { useState } from 'react';
import { type Client, type Erasure, stringifyJson } from '#client';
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
  readonly hasRuns: boolean;
  readonly onClose: () => void;
}

/** Deletes a conversation, and optionally erases its history. */
export function RemoveDialog({ id, title, hasRuns, onClose }: Props) {
  const { ns } = useRoute();
  const [erases, setErases] = useState(false);
  const [erasure, setErasure] = useState<Erasure>();
  const leave = () => navigate({ id: undefined, step: undefined });
  const write = async (client: Client) => {
    const prefix = await (await decoderOf(id))!.delete(client, ns, id);
    if (!erases) return leave();
    setErasure(await new SessionLogs(client, ns, { framework: 'console' }).erase(prefix));
  };
  if (erasure) return <Receipt started={erasure} title={title} onClose={leave} />;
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
        This deletes the conversation with all its steps. Stop its agent first, or it starts a new one with
        this id.
      </p>
      {hasRuns && (
        <p className="notice warn">
          Its runs keep their input and output until they expire, also after an erasure.
        </p>
      )}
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

function Receipt({ started, title, onClose }: { started: Erasure; title: string; onClose: () => void }) {
  const { ns, id } = started;
  const [isDone, setIsDone] = useState(false);
  const { data: erasure = started, error } = useRead(
    ['erasure', id],
    (client) => client.namespace(ns).erasure(id),
    {
      everyMs: isDone ? undefined : PROGRESS_MS,
    },
  );
  const { receipt } = erasure;
  if (receipt && !isDone) setIsDone(true);
  return (
    <Modal title={`Erasure of ${title}`} onClose={onClose} hasDraft>
      <p className={receipt ? 'notice good' : 'notice warn'} role="status">
        {STATES[erasure.state]}
      </p>
      <dl className="facts">
        <dt>Erasure</dt>
        <dd>
          <code>{id}</code>
        </dd>
        <dt>Erased</dt>
        <dd>{count(erasure.versions, 'version')} of objects, with the streams that they own</dd>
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
          onClick={() => download(`erasure-${id}`, stringifyJson(erasure, 2))}
        >
          Download the receipt
        </button>
      </div>
    </Modal>
  );
}
