import { GlobeIcon, LockIcon, ServerIcon } from '@primer/octicons-react';
import type { ReactNode } from 'react';
import { UnknownRouteError } from '#client';
import { type Cluster, type ClusterNode, type Group, useAdmin } from '../api/admin';
import { useSession } from '../api/session';
import { count, number, size } from '../values/format';
import { Relative, Stats } from '../values/labels';
import { Command, Empty, ReadState } from '../widgets/notices';
import { BackgroundJobs } from './background-jobs';

/** Under load, a healthy follower is a few entries behind. */
const LAGGING_ENTRIES = 1_000;
const SHOWN_HOMES = 8;

export function ClusterView() {
  const read = useAdmin('cluster', 2_000);
  if (!useSession().isAdmin)
    return (
      <Empty icon={LockIcon} title="The cluster needs a token with ADMIN">
        <Command text="agentstate token mint --ns '*' --ns admin://global --ops GET,WATCH,ADMIN" />
      </Empty>
    );
  if (read.error instanceof UnknownRouteError)
    return (
      <Empty icon={LockIcon} title="This port does not serve /admin">
        <p>
          Set ADMIN_ON_API_PORT=true, or run <code>agentstate cluster status</code> with the admin port.
        </p>
      </Empty>
    );
  if (!read.data) return <ReadState read={read} />;
  const cluster = read.data;
  const { nodes, groups } = cluster;
  const regions = [...new Set(nodes.map(({ region }) => region))];
  return (
    <>
      <ReadState read={read} />
      {groups.flatMap(({ group_id, damage, unhealthy = [] }) =>
        [...damage, ...unhealthy].map((what) => (
          <p className="notice bad" role="alert" key={`${group_id} ${what}`}>
            Group {group_id} on {what}.
          </p>
        )),
      )}
      {waitsOf(cluster).map(({ detail }) => (
        <p className="notice warn" role="status" key={detail}>
          {detail} Enlarge that disk, or delete data.
        </p>
      ))}
      <Stats
        values={{
          'Nodes up': `${nodes.filter(({ alive }) => alive).length} of ${nodes.length}`,
          'Groups with a leader': `${groups.filter(({ leader }) => leader).length} of ${groups.length}`,
          'Highest lag, in entries': number(
            Math.max(0, ...nodes.flatMap((node) => replicasOn(node, groups).map(({ lag }) => lag ?? 0))),
          ),
        }}
      />
      <HeavyCallers cluster={cluster} />
      <div className="tiles">
        {regions.map((region) => (
          <section className="region stack" key={region}>
            <h2 className="row">
              <GlobeIcon /> {region}
            </h2>
            {nodes
              .filter((node) => node.region === region)
              .map((node) => (
                <NodeCard key={node.node_id} node={node} cluster={cluster} />
              ))}
          </section>
        ))}
      </div>
      <small className="legend row wrap">
        Each square is a replica of a group:
        {['leader', 'follower', 'learner', 'lagging', 'down'].map((state) => (
          <span className="row" key={state}>
            <i className={`replica ${state}`} /> {state}
          </span>
        ))}
      </small>
      <div className="tiles">
        <Moves cluster={cluster} />
        <Homes cluster={cluster} />
        <Snapshots />
        <BackgroundJobs />
      </div>
      <GroupTable cluster={cluster} />
    </>
  );
}

function waitsOf({ nodes }: Cluster) {
  return nodes.flatMap(({ disk }) => disk?.waits ?? []);
}

function replicasOn({ node_id: name, alive }: ClusterNode, groups: readonly Group[]) {
  return groups.flatMap(({ group_id: group, members, commit_index: commit }) =>
    members
      .filter(({ node_id }) => node_id === name)
      .map(({ role, match_index: match, health }) => {
        // A new leader reports 0 until the member responds.
        const lag = match ? Math.max(0, commit - match) : undefined;
        const cause = health && health !== 'ok' ? health.replaceAll('_', ' ') : undefined;
        const isLagging = cause !== undefined || (lag ?? 0) > LAGGING_ENTRIES;
        return { group, lag, cause, role, state: !alive ? 'down' : isLagging ? 'lagging' : role };
      }),
  );
}

function NodeCard({ node, cluster }: { node: ClusterNode; cluster: Cluster }) {
  const replicas = replicasOn(node, cluster.groups);
  return (
    <article className="card stack" aria-label={node.node_id}>
      <div className="row">
        <ServerIcon />
        <h3 className="clip">{node.node_id}</h3>
        <small className="grow">{node.node_id === cluster.node_id && 'this node'}</small>
        <span className={`badge dot ${node.alive ? 'good' : 'bad'}`}>{node.alive ? 'Up' : 'Down'}</span>
      </div>
      <div className="replicas">
        {replicas.map(({ group, state, cause }) => (
          <span key={group} className={`replica ${state}`} title={`Group ${group}: ${cause ?? state}`}>
            {group}
          </span>
        ))}
      </div>
      <small>
        Leads {replicas.filter(({ state, role }) => state !== 'down' && role === 'leader').length} of{' '}
        {count(replicas.length, 'group')} · Version {versionOf(node)}
      </small>
      <DiskSpace disk={node.disk} />
    </article>
  );
}

function DiskSpace({ disk }: Pick<ClusterNode, 'disk'>): ReactNode {
  if (!disk) return null;
  const { free_bytes: free, margin_bytes: margin, reserved_bytes: reserved, waits } = disk;
  const problem = free < margin ? 'Disk nearly full' : waits.length > 0 && 'Lacks room';
  return (
    <div className="row wrap">
      <small className="grow">
        {size(free)} free · {size(reserved)} reserved
      </small>
      {problem && <span className="badge warn">{problem}</span>}
    </div>
  );
}

function versionOf({ alive, version }: ClusterNode): string {
  if (!alive || version === undefined) return 'unknown';
  return version ?? 'before 0.2.0';
}

function problemOf({ leader, repair, damage, unhealthy = [], under_replicated }: Group): string {
  if (damage.length > 0) return 'Damaged';
  if (leader === null) return 'No leader';
  if (unhealthy.length > 0) return 'Unhealthy replica';
  return repair.join(', ') || (under_replicated ? 'Too few replicas' : '');
}

/** Groups with a problem come first. */
function GroupTable({ cluster: { groups, nodes } }: { cluster: Cluster }) {
  const sorted = groups.toSorted((left, right) => Number(!problemOf(left)) - Number(!problemOf(right)));
  return (
    <div className="card scroll" tabIndex={0}>
      <table aria-label="Groups">
        <thead>
          <tr>
            <th>Group</th>
            <th>State</th>
            <th>Regions</th>
            <th className="number">Term</th>
            <th className="number">Commits/s</th>
            {nodes.map(({ node_id }) => (
              <th key={node_id}>{node_id}</th>
            ))}
          </tr>
        </thead>
        <tbody>
          {sorted.map((group) => (
            <tr key={group.group_id}>
              <td>
                {group.group_id} {group.group_id === 0 && <small>metadata</small>}
              </td>
              <td>
                <span className={problemOf(group) ? 'badge warn' : 'badge good'}>
                  {problemOf(group) || 'Available'}
                </span>
              </td>
              <td className="muted">{group.regions?.join(', ') ?? 'Any'}</td>
              <td className="number">{group.term}</td>
              <td className="number">{number(group.writes_per_second)}</td>
              {nodes.map((node) => (
                <td key={node.node_id} className="legend">
                  {replicasOn(node, [group]).map(({ state, lag, cause }) => (
                    <span className="row" key={state}>
                      <i className={`replica ${state}`} /> {cause ?? state}{' '}
                      {!!lag && <small>{number(lag)} behind</small>}
                    </span>
                  ))}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
    </div>
  );
}

function HeavyCallers({ cluster: { heavy_callers: callers = [] } }: { cluster: Cluster }): ReactNode {
  if (callers.length === 0) return null;
  return (
    <section className="card sheet" aria-label="Heaviest callers">
      <h2>Heaviest callers</h2>
      <p className="muted">In the last minute, these callers sent more work than their share of a node.</p>
      <ul className="list">
        {callers.map(({ node_id: node, ns, subject, delayed, refused }, at) => (
          <li key={at}>
            <div className="row">
              <span className="clip grow">{ns || 'Requests without a namespace'}</span>
              {refused > 0 && <span className="badge warn">{number(refused)} refused</span>}
            </div>
            <small>
              {subject !== null && `${subject} · `}
              {number(delayed)} delayed on {node}
            </small>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Moves({ cluster }: { cluster: Cluster }) {
  const read = useAdmin('namespaces', 5_000);
  const moves = read.data?.filter(({ state }) => state !== 'active');
  const lacksRoom = (ns: string): boolean =>
    waitsOf(cluster).some((wait) => wait.work === 'move' && wait.ns === ns);
  return (
    <section className="card sheet" aria-label="Moves">
      <h2>Moves</h2>
      <ReadState read={read} />
      {moves?.length === 0 && <p className="muted">No namespace is moving.</p>}
      <ul className="list">
        {moves?.map(({ ns, state, group_id: from, moving_to_group_id: to }) => (
          <li key={ns} className="row">
            <span className="clip grow">{ns}</span>
            {lacksRoom(ns) && <span className="badge warn">Waits for room</span>}
            <span className="badge warn">
              {state === 'moving' ? `From group ${from} to ${to}` : 'Erasing old copies'}
            </span>
          </li>
        ))}
        {cluster.balancer?.steps.slice(0, 3).map(({ ts, action, reason }) => (
          <li key={ts + action}>
            <div>Balancer: {action}</div>
            <small>
              <Relative ts={ts} /> · {reason}
            </small>
          </li>
        ))}
      </ul>
    </section>
  );
}

function Homes({ cluster }: { cluster: Cluster }) {
  const homes = cluster.balancer?.homes ?? [];
  if (homes.length === 0) return null;
  return (
    <section className="card sheet" aria-label="Home regions">
      <h2>Home regions</h2>
      <ul className="list">
        {homes.slice(0, SHOWN_HOMES).map(({ ns, region, reason, pending }) => (
          <li key={ns}>
            <div className="row">
              <span className="clip grow">{ns}</span>
              <span className={pending ? 'badge warn' : 'badge good'}>{region}</span>
            </div>
            <small>{pending ? `${reason} · ${pending}` : reason}</small>
          </li>
        ))}
      </ul>
      {homes.length > SHOWN_HOMES && <small>GET /admin/cluster lists more.</small>}
    </section>
  );
}

function Snapshots() {
  const read = useAdmin('snapshots', 15_000);
  const newest = read.data?.snapshots.slice(-3).reverse();
  return (
    <section className="card sheet" aria-label="Snapshots">
      <h2>Newest snapshots on this node</h2>
      <ReadState read={read} />
      {newest?.length === 0 && (
        <p className="muted">
          None yet. Take one with <code>agentstate snapshot create</code>.
        </p>
      )}
      <ul className="list">
        {newest?.map(({ snapshot_id: id, bytes, created_at: ts }) => (
          <li key={id} className="row">
            <code className="clip grow">{id}</code>
            <small>
              {size(bytes)} · <Relative ts={ts} />
            </small>
          </li>
        ))}
      </ul>
    </section>
  );
}
