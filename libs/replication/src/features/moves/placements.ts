import { META_GROUP, NO_MEMBER, type MemberId } from '#contracts';
import type { Digest } from '#state-machine';
import type { Driver } from '../../group/driver';
import type { Forwarding } from '../../peers/forwarding';
import { RegionPolicy } from '../../cluster/region-policy';
import type { Directory } from '../../cluster/directory';
import { GroupFounder } from '../../cluster/group-founder';
import type { MetaWriter } from '../../cluster/meta-writer';
import { NamespaceAdmin } from '../namespaces/namespace-admin';
import type { NodeStatus } from '../../protocol/node-status';
import type { Replica } from '../../group/replica';
import { NamespaceMover } from './namespace-mover';
import { RowServer } from './row-server';
import type { Clock, Network } from '../../ports';
import type { ReplicaHost } from '../../group/replica-host';
import { RouteTable } from '../../cluster/routing';

export interface PlacementsOptions {
  readonly member: MemberId;
  readonly region: string;
  readonly directory: Directory;
  readonly driver: Driver;
  readonly host: ReplicaHost;
  readonly network: Network;
  readonly clock: Clock;
  readonly digest: Digest;
  readonly onFatal: (error: Error) => void;
  readonly onWarning: (what: string, error: Error) => void;
}

/** A node's part in the placement of namespaces: routes, region pins, new groups and moves. */
export class Placements {
  readonly regionPolicy: RegionPolicy;
  readonly routes: RouteTable;
  readonly rows: RowServer;
  private founder: GroupFounder | undefined;
  private mover: NamespaceMover | undefined;

  constructor(private readonly options: PlacementsOptions) {
    const { directory, driver, member, region, digest, clock } = options;
    this.regionPolicy = new RegionPolicy(directory, { member, region });
    this.routes = new RouteTable(directory, region, {
      wereCurrent: () => driver.get(META_GROUP)?.hasCaughtUp === true,
      areFollowed: () => (driver.get(META_GROUP)?.leader ?? NO_MEMBER) !== NO_MEMBER,
    });
    this.rows = new RowServer({
      directory,
      regionPolicy: this.regionPolicy,
      digest,
      clock,
      replica: (group) => driver.get(group),
    });
  }

  /** Starts this node's part of the work, which needs the documents and the peer links. */
  start(
    writer: MetaWriter,
    forwarding: Pick<Forwarding, 'submit'>,
    gather: () => Promise<readonly NodeStatus[]>,
  ): void {
    this.founder = new GroupFounder({
      ...this.options,
      writer,
      mayHold: (group) => this.regionPolicy.allows(group, this.options.member),
    });
    this.mover = new NamespaceMover({ ...this.options, writer, forwarding, gather, rows: this.rows });
  }

  /** Returns the implementation of operators' requests about namespaces. */
  admin(writer: MetaWriter, gather: () => Promise<readonly NodeStatus[]>): NamespaceAdmin {
    const cancelMove: NamespaceMover['cancel'] = (document) => {
      if (this.mover === undefined) throw new Error('a move is cancelled before the node has started');
      return this.mover.cancel(document);
    };
    return new NamespaceAdmin({ ...this.options, writer, gather, cancelMove });
  }

  /** Whether a replica's group no longer serves a namespace that is routed to it: its history continues elsewhere. */
  isAway(ns: string, replica: Replica): boolean {
    return replica.ownership.get(ns)?.state === 'released' && this.routes.groupOf(ns) === replica.group;
  }

  /** Starts the work that the documents require of this node, unless it is already under way. */
  tick(): void {
    this.founder?.tick();
    this.mover?.tick();
  }

  /** Starts a group that this node should hold and that does not exist yet. */
  begin(): void {
    this.founder?.tick();
  }
}
