import { CommentDiscussionIcon, LockIcon, SearchIcon } from '@primer/octicons-react';
import { memo } from 'react';
import { useLiveReads } from '../api/changes';
import { LIVE, useRead } from '../api/reads';
import { hrefOf, useRoute } from '../shell/route';
import { number, size } from '../values/format';
import { clipped } from '../values/json';
import { Author, Relative } from '../values/labels';
import { FilterBox, Pager, usePaging } from '../widgets/controls';
import { Empty, ReadState } from '../widgets/notices';
import { type Status, STATUSES, type Summary } from './decoder';
import { formatsIn } from './decoders';
import { listConversations, searchConversations } from './listing';
import { threadOfKey } from './runs/threads';
import { StatusBadge } from './status';

export { ConversationPanel } from './conversation-panel';

const ROWS = 50;
const FORMATS_MS = 3_000;
const FILTERS: readonly (readonly [string, Status | undefined])[] = [
  ['All', undefined],
  ['Waiting for input', 'waiting'],
  ['Failed', 'failed'],
];

export function ConversationsView() {
  const route = useRoute();
  const { ns, q } = route;
  const status = STATUSES.find((one) => one === route.status);
  useLiveReads(ns);
  const paging = usePaging(q, status);
  const probe = useRead(['formats', ns], (client) => formatsIn(client.namespace(ns)), {
    everyMs: FORMATS_MS,
  });
  const formats = probe.data ?? [];
  const read = useRead(
    [LIVE, 'conversations', ns, formats, q, status, paging.cursor],
    (client, signal) => {
      const options = { status, cursor: paging.cursor, pageSize: ROWS, signal };
      const objects = client.namespace(ns);
      return q
        ? searchConversations(objects, formats, q, options)
        : listConversations(objects, formats, options);
    },
    { enabled: probe.data !== undefined },
  );
  const { items = [], nextCursor } = read.data ?? {};
  return (
    <>
      <div className="row wrap">
        <FilterBox placeholder="Search words or ids" />
        <nav className="segments" aria-label="Status">
          {FILTERS.map(([title, value]) => (
            <a key={title} href={hrefOf({ ...route, status: value })} aria-current={value === status}>
              {title}
            </a>
          ))}
        </nav>
      </div>
      <ReadState
        read={
          probe.data
            ? { error: read.error, isLoading: read.isLoading || (read.isPlaceholderData && Boolean(q)) }
            : probe
        }
      />
      <div className="card sheet">
        {items.length > 0 && <ConversationTable rows={items} />}
        {read.isSuccess && items.length === 0 && (
          <NoConversations isFiltered={Boolean(q ?? status ?? paging.cursor ?? nextCursor)} />
        )}
        <Pager paging={paging} next={nextCursor} />
      </div>
    </>
  );
}

function ConversationTable({ rows }: { rows: readonly Summary[] }) {
  const route = useRoute();
  const hasOwner = rows.some(({ owner }) => owner !== undefined);
  const hasFramework = rows.some(({ framework }) => framework !== rows[0]!.framework);
  return (
    <div className="scroll">
      <table className="conversations" aria-label="Conversations">
        <thead>
          <tr>
            <th>Id</th>
            <th>{route.q ? 'Match' : 'Last message'}</th>
            <th>Status</th>
            {hasFramework && <th className="detail">Framework</th>}
            {hasOwner && <th className="detail">Owner</th>}
            <th className="number detail">Steps</th>
            <th className="number detail">Size</th>
            <th className="number">Active</th>
          </tr>
        </thead>
        <tbody>
          {rows.map((row) => (
            <Row
              key={row.key}
              row={row}
              href={hrefOf({ ...route, id: row.key, run: undefined, step: undefined })}
              isOpen={row.key === route.id || row.id === threadOfKey(route.id ?? '')}
              hasOwner={hasOwner}
              hasFramework={hasFramework}
            />
          ))}
        </tbody>
      </table>
    </div>
  );
}

interface RowProps {
  readonly row: Summary;
  readonly href: string;
  readonly isOpen: boolean;
  readonly hasOwner: boolean;
  readonly hasFramework: boolean;
}

const Row = memo(function Row({ row, href, isOpen, hasOwner, hasFramework }: RowProps) {
  return (
    <tr className={row.status}>
      <td>
        <a data-row className="item clip" href={href} aria-current={isOpen}>
          {clipped(row.id, 200)}
        </a>
      </td>
      <td className="last-message muted">
        <LastMessage row={row} />
      </td>
      <td className="status">
        <StatusBadge status={row.status} />
      </td>
      {hasFramework && <td className="detail muted">{row.framework}</td>}
      {hasOwner && <td className="detail">{row.owner && <Author name={row.owner} />}</td>}
      <td className="number detail">{row.steps === undefined ? '–' : number(row.steps)}</td>
      <td className="number detail">{row.size === undefined ? '–' : size(row.size)}</td>
      <td className="number muted">
        <Relative ts={row.ts} />
      </td>
    </tr>
  );
});

function LastMessage({ row: { message, isOpaque } }: { row: Summary }) {
  if (!message)
    return (
      isOpaque && (
        <>
          <LockIcon size={12} /> Custom serializer
        </>
      )
    );
  const isUser = message.role === 'human' || message.role === 'user';
  const prefix = isUser ? 'User: ' : message.role === 'tool' && 'Tool: ';
  // The marks of Markdown are noise in a single line.
  return (
    <bdi>
      {prefix}
      {clipped(message.text, 200)
        .replace(/\*\*|`+|^#+ |^\|.*/gm, '')
        .replace(/\[(.+?)\]\(.*?\)/g, '$1')}
    </bdi>
  );
}

function NoConversations({ isFiltered }: { isFiltered: boolean }) {
  if (isFiltered) return <Empty icon={SearchIcon} title="No conversation matches" />;
  return (
    <Empty icon={CommentDiscussionIcon} title="No conversations">
      <p>Run an agent with an AgentState saver, session or run, and its conversations appear here.</p>
    </Empty>
  );
}
