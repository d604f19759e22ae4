// The timeline of a run, with a bar for each item; see docs/reference/run-timelines.md.
import { Fragment, type ReactNode, useState } from 'react';
import { LIVE, pathOf, useRead } from '../../api/reads';
import { hrefOf } from '../../shell/route';
import { causeOf } from '../../values/cause';
import { count, dayAndClock, exactDuration, number } from '../../values/format';
import { useNow } from '../../values/labels';
import { Problem } from '../../widgets/notices';
import { LinkedRun } from './continuation';
import type { StoredRun } from './stored-run';

interface Item {
  readonly type: keyof typeof TYPES;
  readonly name: string | null;
  readonly start: string;
  readonly end: string | null;
  readonly error: string | null;
  readonly reason?: keyof typeof REASONS | null;
  readonly run?: string;
  readonly messages?: readonly string[];
  readonly coarse?: true;
  readonly follows_gap?: true;
}

interface Props {
  readonly ns: string;
  readonly run: StoredRun;
}

/** The period that the bars divide. */
interface Span {
  readonly startMs: number;
  readonly endMs: number;
}

const TYPES = {
  queue: 'Queue',
  attempt: 'Attempt',
  effect: 'Effect',
  question: 'Question',
  sleep: 'Sleep',
  child: 'Child',
  receive: 'Receive',
  backoff: 'Backoff',
};
const REASONS = {
  no_worker: 'no free worker',
  thread_busy: 'busy thread',
  limit: 'max_running',
  delay: 'delayed start',
};
const ROWS = 50;
const MESSAGES = 5;
/** The end of a lease or a backoff changes no object, and neither does a failed try. */
const REFRESH_MS = 3_000;

/** A thread can show many runs, so a timeline is read only while it is open. */
export function Timeline({ ns, run, isOpenAtFirst }: Props & { isOpenAtFirst: boolean }): ReactNode {
  const [choice, setChoice] = useState<boolean>();
  const isOpen = choice ?? isOpenAtFirst;
  return (
    <details
      className="waterfall"
      open={isOpen}
      onToggle={({ currentTarget }) => setChoice(currentTarget.open)}
    >
      <summary className="muted">Timeline</summary>
      {isOpen && <Waterfall ns={ns} run={run} />}
    </details>
  );
}

function Waterfall({ ns, run }: Props): ReactNode {
  const [rows, setRows] = useState(ROWS);
  const nowMs = useNow();
  const { id } = run.body;
  const { data: items = [], error } = useRead(
    [run.isFinished ? run.stored.commit_seq : LIVE, 'timeline', ns, id],
    async (client) => {
      const { json } = await client.request(
        'GET',
        `${pathOf(ns, 'runs')}/${encodeURIComponent(id)}/timeline`,
      );
      return json as readonly Item[];
    },
    run.isFinished ? {} : { everyMs: REFRESH_MS },
  );
  const [first] = items;
  if (!first) return <Problem error={error} />;
  // The clock of the browser can be behind that of the server.
  const endsMs = items.map(({ start, end }) => (end ? Date.parse(end) : Math.max(Date.parse(start), nowMs)));
  const span = { startMs: Date.parse(first.start), endMs: Math.max(...endsMs) };
  return (
    <>
      <Problem error={error} />
      <div className="row wrap muted">
        <time dateTime={first.start}>{dayAndClock(first.start)}</time>
        {run.trigger !== undefined && (
          <a className="link clip" href={hrefOf({ view: 'triggers', ns, id: run.trigger })}>
            Sent by the trigger <bdi>{run.trigger}</bdi>
          </a>
        )}
        <span className="total">Total {exactDuration(span.endMs - span.startMs)}</span>
      </div>
      <ol aria-label={`Timeline of run ${id}`} tabIndex={0}>
        {items.slice(0, rows).map((item, index) => (
          <Fragment key={index}>
            {item.follows_gap && (
              <li className="gap muted">Items were left out here, because of the size limit.</li>
            )}
            <Row ns={ns} item={item} span={span} />
          </Fragment>
        ))}
      </ol>
      {items.length > rows && (
        <button className="link" onClick={() => setRows(items.length)}>
          Show all {number(items.length)} items
        </button>
      )}
    </>
  );
}

function Row({ ns, item, span }: { ns: string; item: Item; span: Span }): ReactNode {
  const { type, name, start, end, error, reason, run, messages = [], coarse } = item;
  const startMs = Date.parse(start);
  const lengthMs = (end === null ? span.endMs : Date.parse(end)) - startMs;
  const share = (ms: number): string => `${(100 * ms) / Math.max(1, span.endMs - span.startMs)}%`;
  const subject = type === 'queue' ? reason && REASONS[reason] : name;
  const hasRemarks = error !== null || run !== undefined || messages.length > 0 || coarse;
  return (
    <li data-type={type} data-failed={error !== null} data-open={end === null}>
      <span className="label clip" title={subject ?? undefined}>
        <span className="muted">{TYPES[type]}</span> <bdi>{subject}</bdi>
      </span>
      <span className="track" title={`Began after ${exactDuration(startMs - span.startMs)}`}>
        <span style={{ marginLeft: share(startMs - span.startMs), width: share(lengthMs) }} />
      </span>
      <span className="length">
        {exactDuration(lengthMs)}
        {end === null && ' so far'}
      </span>
      {hasRemarks && (
        <span className="remarks row wrap">
          {coarse && <span className="muted">Not recorded in detail</span>}
          {run !== undefined && <LinkedRun ns={ns} id={run} label="Child" />}
          {messages.slice(0, MESSAGES).map((id) => (
            <LinkedRun key={id} ns={ns} id={id} label="Message" />
          ))}
          {messages.length > MESSAGES && (
            <span className="muted">of {count(messages.length, 'message')}</span>
          )}
          {error !== null && (
            <bdi className="error clip" title={error}>
              {causeOf(error) || 'Failed'}
            </bdi>
          )}
        </span>
      )}
    </li>
  );
}
