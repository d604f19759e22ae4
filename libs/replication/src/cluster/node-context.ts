import type { GroupId, MemberId } from '#contracts';
import type { Digest } from '#state-machine';
import type { Admission } from '../admission/admission';
import type { DiskAccount } from '../disk/disk-account';
import type { DownloadServer } from '../group/catch-up/download-server';
import type { Downloads } from '../group/catch-up/downloads';
import type { CopySizes } from '../group/copies/copy-sizes';
import type { StateCopies, StateCopy } from '../group/copies/state-copies';
import type { DamagedGroups } from '../group/damaged-groups';
import type { Driver } from '../group/driver';
import type { Replica } from '../group/replica';
import type { ReplicaHost } from '../group/replica-host';
import type { SkippingClock } from '../group/skipping-clock';
import type { Jobs } from '../jobs/jobs';
import type { PeerService } from '../peers/peer-service';
import type { Clock, LogStore, Network, Random, StateStores } from '../ports';
import type { NodeStatus } from '../protocol/node-status';
import type { ClusterAdmin } from './cluster-admin';
import type { Directory } from './directory';
import type { NodeIdentity } from './identity';
import type { MetaWriter } from './meta-writer';
import type { RegionPolicy } from './region-policy';
import type { Router } from './router';
import type { Routing } from './routing';
import type { TrustedClock } from './trusted-clock';

/** The ports and the lower tiers of a node, from which each feature builds its part. */
export interface NodeContext {
  readonly identity: NodeIdentity;
  readonly member: MemberId;
  readonly region: string;
  readonly clock: Clock;
  readonly time: TrustedClock;
  readonly logClock: SkippingClock;
  readonly random: Random;
  readonly digest: Digest;
  readonly log: LogStore;
  /** A next state needs room on the disk, so only {@link stateCopies} begins one. */
  readonly stores: Omit<StateStores, 'begin'>;
  readonly network: Network;

  readonly jobs: Jobs;
  readonly disk: DiskAccount;
  readonly copySizes: CopySizes;
  readonly stateCopies: StateCopies;
  readonly downloads: Downloads;
  readonly downloadServer: DownloadServer;
  readonly admission: Admission;
  readonly driver: Driver;
  readonly host: ReplicaHost;
  /** Groups whose next state is being built on this node; one at a time for each group. */
  readonly building: Set<GroupId>;
  readonly damaged: DamagedGroups;
  /** Copies another member's state of a group into an empty store. */
  readonly copyState: (group: GroupId, from: MemberId, into: StateCopy) => Promise<void>;
  readonly forwarding: PeerService;
  readonly directory: Directory;
  readonly writer: MetaWriter;
  readonly regionPolicy: RegionPolicy;
  readonly routing: Routing;
  readonly router: Router;
  readonly admin: ClusterAdmin;

  /** Returns the nodes to ask for the data of a group, nearest first. */
  readonly holders: (group: GroupId) => readonly MemberId[];
  /** Whether a node is measured to be far from this one. */
  readonly isDistant: (member: MemberId) => boolean;
  /** Returns the shortest round trip to a connected node, once it has been measured. */
  readonly roundTripMs: (member: MemberId) => number | undefined;
  /** Returns the status of this node and of every other node that responds. */
  readonly gather: () => Promise<readonly NodeStatus[]>;
  /** Whether all replicas of this node are open. */
  readonly isOpened: () => boolean;
  /** Whether the node hands its groups over, and must not get them back. */
  readonly isStopping: () => boolean;
  /** Notifies the parts that a replica has another node's state. */
  readonly onStateReplaced: (replica: Replica) => void;
  /** Reports an error that the node tolerates. */
  readonly onWarning: (what: string, error: Error) => void;
  /** The process must end. */
  readonly onFatal: (error: Error) => void;
}
