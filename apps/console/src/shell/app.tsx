import {
  BroadcastIcon,
  CommentDiscussionIcon,
  DatabaseIcon,
  HistoryIcon,
  type Icon,
  InboxIcon,
  LightBulbIcon,
  MoonIcon,
  PlayIcon,
  PulseIcon,
  SearchIcon,
  ServerIcon,
  SignOutIcon,
  TableIcon,
  ZapIcon,
} from '@primer/octicons-react';
import { type ComponentType, lazy, Suspense, useEffect, useState } from 'react';
import { ActivityView } from '../activity/activity-view';
import { useAdmin } from '../api/admin';
import { useRead } from '../api/reads';
import { useSession } from '../api/session';
import { ClusterView } from '../cluster/cluster-view';
import { NamespacesView } from '../namespaces/namespaces-view';
import { ObjectPanel } from '../objects/object-panel';
import { ObjectsView } from '../objects/objects-view';
import { StreamPanel, StreamsView } from '../streams/streams-view';
import { TimeView } from '../time/time-view';
import { IconButton } from '../widgets/controls';
import { ErrorBoundary } from '../widgets/notices';
import { FirstTab, useTabs } from './contents';
import { useShortcuts } from './keyboard';
import { Palette } from './palette';
import { GLOBAL_VIEWS, hrefOf, useRoute, type View } from './route';
import { toggleTheme } from './theme';

interface ViewParts {
  readonly title: string;
  readonly Icon: Icon;
  readonly Content: ComponentType;
  /** Shows the item that the route's `id` names. Default: an object. */
  readonly Panel?: ComponentType<{ id: string }>;
}

const conversations = () => import('../conversations/conversations-view');

const VIEWS: Readonly<Record<View, ViewParts>> = {
  namespaces: { title: 'Namespaces', Icon: DatabaseIcon, Content: NamespacesView },
  runs: {
    title: 'Runs',
    Icon: PlayIcon,
    Content: lazy(async () => ({ default: (await import('../runs/runs-view')).RunsView })),
  },
  approvals: {
    title: 'Approvals',
    Icon: InboxIcon,
    Content: lazy(async () => ({ default: (await import('../approvals/approvals-view')).ApprovalsView })),
  },
  cluster: { title: 'Cluster', Icon: ServerIcon, Content: ClusterView },
  namespace: { title: 'Namespace', Icon: DatabaseIcon, Content: FirstTab },
  conversations: {
    title: 'Conversations',
    Icon: CommentDiscussionIcon,
    Content: lazy(async () => ({ default: (await conversations()).ConversationsView })),
    Panel: lazy(async () => ({ default: (await conversations()).ConversationPanel })),
  },
  memory: {
    title: 'Memory',
    Icon: LightBulbIcon,
    Content: lazy(async () => ({ default: (await import('../memory/memory-view')).MemoryView })),
    Panel: lazy(async () => ({ default: (await import('../memory/entity-panel')).EntityPanel })),
  },
  triggers: {
    title: 'Triggers',
    Icon: ZapIcon,
    Content: lazy(async () => ({ default: (await import('../triggers/triggers-view')).TriggersView })),
    Panel: lazy(async () => ({ default: (await import('../triggers/trigger-panel')).TriggerPanel })),
  },
  objects: { title: 'Objects', Icon: TableIcon, Content: ObjectsView },
  time: { title: 'Time', Icon: HistoryIcon, Content: TimeView },
  activity: { title: 'Activity', Icon: PulseIcon, Content: ActivityView },
  streams: { title: 'Streams', Icon: BroadcastIcon, Content: StreamsView, Panel: StreamPanel },
};

export function App() {
  const route = useRoute();
  const { view, ns, id } = route;
  const { title, Content, Panel = ObjectPanel } = VIEWS[view];
  const [hasPalette, setHasPalette] = useState(false);
  useShortcuts(route, () => setHasPalette(true));
  useEffect(() => {
    document.title = [title, ns, 'AgentState'].filter(Boolean).join(' · ');
  }, [title, ns]);
  return (
    <>
      <Header onPalette={() => setHasPalette(true)} />
      <div className="workspace" key={`${view} ${ns}`}>
        <ErrorBoundary>
          <main className={ns ? 'stack' : 'stack narrow'} tabIndex={0}>
            <h1 className="unseen">{title}</h1>
            <Suspense>
              <Content />
            </Suspense>
          </main>
          <Suspense>{id && <Panel key={id} id={id} />}</Suspense>
        </ErrorBoundary>
      </div>
      {hasPalette && <Palette onClose={() => setHasPalette(false)} />}
    </>
  );
}

function Header({ onPalette }: { onPalette: () => void }) {
  const { view, ns } = useRoute();
  const { tabs } = useTabs();
  const { actor, hasToken, may } = useSession();
  const node = useRead(
    ['node'],
    async (client) => (await client.request('GET', '/v1/token')).headers.get('x-agentstate-node'),
    { everyMs: 3_000 },
  );
  return (
    <header className="top">
      <div className="row">
        <a className="row brand" href={hrefOf({})} aria-label="AgentState">
          <img src="/ui/icon.svg" alt="" width={24} height={24} />
          <span className={ns && 'wide-only'}>AgentState</span>
        </a>
        {ns && (
          <a className="crumb muted wide-only" href={hrefOf({})}>
            Namespaces
          </a>
        )}
        {ns && <strong className="crumb clip">{ns}</strong>}
        {ns && !may('PUT', ns) && !may('DELETE', ns) && <span className="badge">Read-only</span>}
        <span className="grow" />
        <button onClick={onPalette} title="Go to" className="muted">
          <SearchIcon />
          <span className="wide-only">Go to…</span>
          <kbd className="wide-only">Ctrl K</kbd>
        </button>
        <a
          className={`badge dot wide-only ${node.isError ? 'bad' : 'good'}`}
          href={hrefOf({ view: 'cluster' })}
        >
          {node.data ?? 'Connecting'}
        </a>
        <span className="badge wide-only">{hasToken ? (actor ?? 'Token') : 'Dev mode'}</span>
        <IconButton icon={MoonIcon} label="Switch between light and dark" onClick={toggleTheme} />
        {hasToken && <IconButton icon={SignOutIcon} label="Sign out" onClick={() => location.reload()} />}
      </div>
      <nav className="tabs" aria-label="Views">
        {(ns ? tabs : GLOBAL_VIEWS).map((name) => {
          const { title, Icon } = VIEWS[name];
          return (
            <a key={name} href={hrefOf({ view: name, ns })} aria-current={name === view && 'page'}>
              <Icon /> {title}
            </a>
          );
        })}
      </nav>
      <Outage isDown={node.isError} />
    </header>
  );
}

/** Always mounted, because the addresses of other nodes must be read before this one fails. */
function Outage({ isDown }: { isDown: boolean }) {
  const route = useRoute();
  const { data } = useAdmin('cluster');
  if (!isDown) return null;
  const others = data?.nodes.filter(
    (node) => node.node_id !== data.node_id && /^https?:/.test(node.http_url),
  );
  return (
    <p className="outage warn row wrap" role="alert">
      This node is unavailable, so the data may be outdated. Reconnecting…
      {others?.slice(0, 3).map(({ node_id, http_url }) => (
        <a key={node_id} href={`${http_url}/ui${hrefOf(route)}`}>
          Open on {node_id}
        </a>
      ))}
    </p>
  );
}
