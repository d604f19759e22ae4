import { ArrowDownIcon, CommentDiscussionIcon } from '@primer/octicons-react';
import { type KeyboardEvent, useEffect, useEffectEvent, useMemo, useRef, useState } from 'react';
import { Virtualizer, type VirtualizerHandle } from 'virtua';
import { useRoute } from '../shell/route';
import { Empty } from '../widgets/notices';
import { Outcome } from './outcome';
import { useLiveOutput } from './runs/live-output';
import type { ConversationWithRuns } from './runs/reader';
import { RunView } from './runs/run-view';
import { timelineOf } from './runs/timeline';
import { TurnView } from './turn';
import { turnsOf } from './turns';

/** Within this distance of the end, the chat follows new messages. */
const FOLLOW_PIXELS = 80;

/** Draws only the visible messages. */
export function Chat({ conversation }: { conversation: ConversationWithRuns }) {
  const { messages, questions = [], error, runs } = conversation;
  const turns = useMemo(() => turnsOf(messages), [messages]);
  const active = runs?.find(({ run, isBehind }) => !run.isFinished && !isBehind)?.run;
  const { ns, run: target } = useRoute();
  const live = useLiveOutput(ns, active);
  const rows = useMemo(() => [...timelineOf(turns, runs ?? [], live), undefined], [turns, runs, live]);
  const list = useRef<VirtualizerHandle>(null);
  const lastOffset = useRef(0);
  const [follows, setFollows] = useState(true);
  /** The parts that the user has opened. A message loses its own state when it leaves the screen. */
  const [opened] = useState(() => new Map<string, boolean>());
  const toEnd = () => list.current?.scrollToIndex(rows.length - 1, { align: 'end' });
  const follow = useEffectEvent(() => {
    if (follows) toEnd();
    // A chat that fits on the screen has no scroll event that could bring it back to its end.
    else if (list.current && list.current.scrollSize <= list.current.viewportSize) setFollows(true);
  });
  useEffect(() => follow(), [rows, questions.length, error]);
  const showTarget = useEffectEvent(() => {
    const index = rows.findIndex((row) => row && 'shown' in row && row.shown.run.body.id === target);
    if (index < 0) return;
    setFollows(index === rows.length - 2);
    list.current?.scrollToIndex(index, { align: 'end' });
  });
  useEffect(() => showTarget(), [target]);
  const onScroll = (offset: number) => {
    const { scrollSize, viewportSize } = list.current!;
    if (scrollSize - offset - viewportSize < FOLLOW_PIXELS) setFollows(true);
    else if (offset < lastOffset.current) setFollows(false);
    lastOffset.current = offset;
  };
  // The browser's own animation stops early, because the heights of the messages change on the way.
  const onKeyDown = (event: KeyboardEvent) => {
    if (event.key === 'Home') list.current?.scrollToIndex(0);
    else if (event.key === 'End') toEnd();
    else return;
    event.preventDefault();
  };
  if (rows.length === 1 && questions.length === 0 && error === undefined)
    return <Empty icon={CommentDiscussionIcon} title="No messages" />;
  const awaited = questions.length > 0 ? questions.map(({ callId }) => callId) : undefined;
  // The framework's own record of a question or an error would repeat that of the run.
  const endsWithRun =
    active !== undefined || (runs && runs.at(-1)!.run.body.status !== 'done' && 'shown' in rows.at(-2)!);
  return (
    <div className="chat-frame">
      <div className="chat" role="region" aria-label="Messages" tabIndex={0} onKeyDown={onKeyDown}>
        <Virtualizer ref={list} data={rows} onScroll={onScroll} bufferSize={400}>
          {(row, index) => {
            if (!row) return <Outcome key="outcome" {...(!endsWithRun && { questions, error })} />;
            if (!('shown' in row))
              return <TurnView key={index} turn={row} place={`${index}`} opened={opened} awaited={awaited} />;
            const { id: key } = row.shown.run.stored;
            return (
              <div key={key}>
                {row.turns.map((turn) => (
                  <TurnView
                    key={turn.role}
                    turn={turn}
                    place={key + turn.role}
                    opened={opened}
                    awaited={awaited}
                  />
                ))}
                <RunView shown={row.shown} all={runs!} />
              </div>
            );
          }}
        </Virtualizer>
      </div>
      {!follows && (
        <button className="to-end" onClick={toEnd}>
          <ArrowDownIcon /> Latest
        </button>
      )}
    </div>
  );
}
