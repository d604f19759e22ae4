// The trigger that has sent a run, and the messages that it has taken.
import { type ReactNode, useState } from 'react';
import { LIVE, useRead } from '../../api/reads';
import { hrefOf } from '../../shell/route';
import { count, dayAndClock } from '../../values/format';
import { clipped, preview } from '../../values/json';
import { Problem } from '../../widgets/notices';
import { at, textAt } from '../fields';
import { inputText } from './content';
import { RUN, runsIn, type StoredRun, timeAt } from './stored-run';
import { hrefOfRun } from './threads';

interface Props {
  readonly ns: string;
  readonly run: StoredRun;
}

const ROWS = 10;
const MOST_ROWS = 1_000;

export function Firing({ ns, run: { trigger, body } }: Props): ReactNode {
  const firing = at(body, 'trigger');
  const dueAt = timeAt(firing, 'due_at');
  const missed = at(firing, 'missed');
  const objectId = textAt(firing, 'object_id');
  return (
    <>
      <a className="link clip" href={hrefOf({ view: 'triggers', ns, id: trigger })}>
        Trigger <bdi>{trigger}</bdi>
      </a>
      {dueAt !== undefined && (
        <time dateTime={dueAt} title={dueAt}>
          Due {dayAndClock(dueAt)}
        </time>
      )}
      {typeof missed === 'number' && missed > 0 && <span>{count(missed, 'missed time')}</span>}
      {objectId !== undefined && (
        <a className="link clip" href={hrefOf({ view: 'objects', ns, id: objectId })}>
          Object <bdi>{objectId}</bdi>
        </a>
      )}
    </>
  );
}

/** The latest ones, in the order of sending. */
export function TakenMessages({ ns, run }: Props): ReactNode {
  const [rows, setRows] = useState(ROWS);
  const { id, thread } = run.body;
  // A finished run takes no more messages.
  const key = [run.isFinished ? run.stored.commit_seq : LIVE, 'taken', ns, id, rows];
  const { data: found = [], error } = useRead(key, async (client) => {
    const query = { type: RUN, tags: { thread, 'runs.taken_by': id }, order: '-commit_seq' } as const;
    const all = await client
      .namespace(ns)
      .query(query, { limit: rows + 1, pageSize: MOST_ROWS })
      .all();
    // A deleted run with the same id may have left its messages.
    return runsIn(all.filter((message) => message.commit_seq > run.stored.created_seq));
  });
  const messages = found.slice(0, rows).sort((a, b) => a.stored.created_seq - b.stored.created_seq);
  if (error || messages.length === 0) return <Problem error={error} />;
  return (
    <ul className="run-tree" aria-label={`Messages taken by run ${id}`}>
      {found.length > rows && rows < MOST_ROWS && (
        <li>
          <div className="row">
            <button className="link" onClick={() => setRows(rows * 10)}>
              Show earlier messages
            </button>
          </div>
        </li>
      )}
      {messages.map(({ body, topic }) => (
        <li key={body.id}>
          <div className="row muted">
            <span>Took</span>
            <a className="link clip" href={hrefOfRun(ns, body)}>
              <bdi>{clipped(inputText(body.input), 80) || preview(body.input)}</bdi>
            </a>
            {topic !== undefined && <bdi className="badge clip">{topic}</bdi>}
          </div>
        </li>
      ))}
    </ul>
  );
}
