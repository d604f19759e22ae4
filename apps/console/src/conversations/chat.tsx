import { AlertIcon, ArrowDownIcon, CommentDiscussionIcon, QuestionIcon } from '@primer/octicons-react';
import { type KeyboardEvent, useEffect, useEffectEvent, useMemo, useRef, useState } from 'react';
import { Virtualizer, type VirtualizerHandle } from 'virtua';
import { clipped, isRecord } from '../values/json';
import { JsonTree } from '../values/json-tree';
import { Empty } from '../widgets/notices';
import type { Conversation } from './decoder';
import { textAt } from './fields';
import { Markdown } from './markdown';
import { TurnView } from './turn';
import { turnsOf } from './turns';

/** Within this distance of the end, the chat follows new messages. */
const FOLLOW_PIXELS = 80;
const QUESTIONS = 20;

/** Draws only the visible messages. */
export function Chat({ conversation }: { conversation: Conversation }) {
  const { messages, questions = [], error } = conversation;
  const turns = useMemo(() => turnsOf(messages), [messages]);
  const rows = useMemo(() => [...turns, undefined], [turns]);
  const list = useRef<VirtualizerHandle>(null);
  const lastOffset = useRef(0);
  const [follows, setFollows] = useState(true);
  /** The parts that the user has opened. A message loses its own state when it leaves the screen. */
  const [opened] = useState(() => new Map<string, boolean>());
  const toEnd = () => list.current?.scrollToIndex(turns.length, { align: 'end' });
  const follow = useEffectEvent(() => follows && toEnd());
  useEffect(() => void follow(), [turns, questions.length, error]);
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
  if (turns.length === 0 && questions.length === 0 && error === undefined)
    return <Empty icon={CommentDiscussionIcon} title="No messages" />;
  const awaited = questions.map(({ callId }) => callId);
  return (
    <div className="chat-frame">
      <div className="chat" role="region" aria-label="Messages" tabIndex={0} onKeyDown={onKeyDown}>
        <Virtualizer ref={list} data={rows} onScroll={onScroll} bufferSize={400}>
          {(turn, index) =>
            turn ? (
              <TurnView
                key={index}
                turn={turn}
                index={index}
                opened={opened}
                awaited={awaited.length > 0 ? awaited : undefined}
              />
            ) : (
              <Outcome key="outcome" conversation={conversation} />
            )
          }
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

function Outcome({ conversation: { questions = [], error } }: { conversation: Conversation }) {
  return (
    <div className="turn outcome stack">
      {questions.slice(0, QUESTIONS).map(({ value }, index) => (
        <section key={index} className="callout question" aria-label="Question">
          <h3 className="row">
            <QuestionIcon /> Waiting for input
          </h3>
          <Question value={value} />
        </section>
      ))}
      {questions.length > QUESTIONS && (
        <small>The download has {questions.length - QUESTIONS} more questions.</small>
      )}
      {error !== undefined && (
        <section className="callout failure" aria-label="Error">
          <h3 className="row">
            <AlertIcon /> Failed
          </h3>
          <pre>{clipped(error, 5_000)}</pre>
        </section>
      )}
    </div>
  );
}

/** Applications often put the wording of a question into a field of an object. */
function Question({ value }: { value: unknown }) {
  if (typeof value === 'string') return <Markdown text={value} />;
  const key = ['question', 'message', 'prompt', 'description'].find((name) => textAt(value, name));
  if (!key || !isRecord(value)) return <JsonTree value={value} />;
  const { [key]: text, ...rest } = value;
  return (
    <>
      <Markdown text={text as string} />
      {Object.keys(rest).length > 0 && <JsonTree value={rest} />}
    </>
  );
}
