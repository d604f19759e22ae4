import {
  CommentDiscussionIcon,
  DownloadIcon,
  LockIcon,
  TrashIcon,
  WorkflowIcon,
} from '@primer/octicons-react';
import { useMemo, useRef, useState } from 'react';
import { stringifyJson } from '#client';
import { LIVE, useRead } from '../api/reads';
import { useSession } from '../api/session';
import { hrefOf, useRoute } from '../shell/route';
import { count, dayAndClock, number, size } from '../values/format';
import { clipped } from '../values/json';
import { Author, Relative } from '../values/labels';
import { IconButton, Panel } from '../widgets/controls';
import { Empty, ReadState } from '../widgets/notices';
import { Chat } from './chat';
import type { Conversation } from './decoder';
import { download } from './download';
import { RemoveDialog } from './remove-dialog';
import { openConversation } from './runs/reader';
import { threadOfKey } from './runs/threads';
import { StatusBadge } from './status';
import { Details } from './steps';

const STEPS = 50;

export function ConversationPanel({ id: key }: { id: string }) {
  const { ns, step } = useRoute();
  const session = useSession();
  const [steps, setSteps] = useState(STEPS);
  const [removed, setRemoved] = useState<{ key: string; title: string; thread: string | undefined }>();
  const [hasDetails, setHasDetails] = useState(false);
  const reader = useRef<ReturnType<typeof openConversation>>(undefined);
  const read = useRead([LIVE, 'conversation', ns, key, step, steps], () =>
    (reader.current ??= openConversation(session, ns, key))({ step, steps }),
  );
  const conversation = read.data;
  const title = clipped(conversation?.summary.id ?? removed?.title ?? key, 200);
  const canToggle = conversation?.history ?? conversation?.state;
  const actions = conversation && (
    <>
      {canToggle && (
        <IconButton
          icon={WorkflowIcon}
          label="Steps and state"
          className="icon details-toggle"
          aria-pressed={hasDetails}
          onClick={() => setHasDetails(!hasDetails)}
        />
      )}
      {conversation.stored !== null && (
        <IconButton icon={DownloadIcon} label="Download as JSON" onClick={() => save(conversation)} />
      )}
      {session.may('DELETE', ns) && threadOfKey(conversation.summary.key) === undefined && (
        <IconButton
          icon={TrashIcon}
          label="Delete or erase"
          onClick={() =>
            setRemoved({
              key: conversation.summary.key,
              title,
              thread: conversation.runs && conversation.summary.id,
            })
          }
        />
      )}
    </>
  );
  return (
    <Panel title={title} actions={actions} className="conversation">
      <ReadState read={read} />
      {conversation === null && (
        <Empty icon={CommentDiscussionIcon} title="This conversation doesn’t exist">
          <p>It has been deleted, or has expired.</p>
        </Empty>
      )}
      {conversation && (
        <div className={hasDetails ? 'panes with-details' : 'panes'}>
          <div className="reading">
            <Facts conversation={conversation} />
            <Moment conversation={conversation} />
            {conversation.notice && conversation.runs && <p className="moment">{conversation.notice}</p>}
            {conversation.notice && !conversation.runs ? (
              <Empty icon={LockIcon} title="No content to show">
                <p>{conversation.notice}</p>
              </Empty>
            ) : (
              <Chat key={step} conversation={conversation} />
            )}
          </div>
          <Details conversation={conversation} onEarlier={() => setSteps(steps * 2)} />
        </div>
      )}
      {removed !== undefined && (
        <RemoveDialog
          id={removed.key}
          title={removed.title}
          thread={removed.thread}
          onClose={() => setRemoved(undefined)}
        />
      )}
    </Panel>
  );
}

function save({ summary: { id, framework, status, ts }, stored }: Conversation): void {
  download(id, stringifyJson({ id, framework, status, updated_at: ts, content: stored }, 2));
}

function Facts({ conversation: { summary, messages, related = [] } }: { conversation: Conversation }) {
  const route = useRoute();
  const tokens = useMemo(
    () => messages.reduce((sum, { usage }) => sum + (usage ? usage.input + usage.output : 0), 0),
    [messages],
  );
  return (
    <div className="summary row wrap muted">
      <StatusBadge status={summary.status} />
      <span>{summary.framework}</span>
      {messages.length > 0 && <span>{count(messages.length, 'message')}</span>}
      {tokens > 0 && <span>{number(tokens)} tokens</span>}
      {summary.size !== undefined && <span>{size(summary.size)}</span>}
      {summary.owner && <Author name={summary.owner} />}
      <span>
        Active <Relative ts={summary.ts} />
      </span>
      {summary.expiresAt && (
        <span>
          Expires <Relative ts={summary.expiresAt} />
        </span>
      )}
      {related.map(({ title, step }) => (
        <a
          key={step}
          className="badge"
          href={hrefOf({ ...route, step })}
          aria-current={step === (route.step ?? '')}
        >
          {clipped(title, 60)}
        </a>
      ))}
    </div>
  );
}

/** Reminds the user that the chat is not the present of the whole conversation. */
function Moment({ conversation: { history, related } }: { conversation: Conversation }) {
  const route = useRoute();
  if (!route.step || related) return null;
  const step = history?.steps.find(({ key }) => key === route.step);
  const graph =
    history && history.path.length > 1 ? `The subgraph ${history.path.at(-1)!.title}` : 'The thread';
  return (
    <p className="moment row" role="status">
      <span className="grow clip">
        {graph}
        {step && ` after step ${step.number ?? ''}, ${dayAndClock(step.ts)}`}
      </span>
      <a className="link" href={hrefOf({ ...route, step: undefined })}>
        Show the latest
      </a>
    </p>
  );
}
