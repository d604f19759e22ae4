import { decodeUtf8, encodeUtf8 } from '#codec';
import type { GroupId, MemberId } from '#contracts';
import type { NodeContext } from '../../cluster/node-context';
import { noLeader } from '../../errors';
import type { Replica } from '../../group/replica';
import { MAX_HOPS } from '../../peers/peer-service';
import type { PeerKind } from '../../protocol/peer-kinds';

/** A poll waits this long at the leader. Nothing cancels it, so it is short. */
export const POLL_MS = 5_000;
/** The delay after a poll has failed, for example during an election. */
export const POLL_AGAIN_MS = 100;

interface Forwarded<Request> {
  readonly group: GroupId;
  readonly hops: number;
  readonly request: Request;
}

/** Takes one kind of request to the leader of a group, where it may wait. Requests and responses are JSON. */
export class LeaderPolls<Request, Response> {
  constructor(
    private readonly context: Pick<NodeContext, 'driver' | 'network' | 'forwarding'>,
    private readonly kind: PeerKind,
    private readonly serveHere: (leader: Replica, request: Request) => Promise<Response>,
  ) {}

  async poll(group: GroupId, request: Request, hops = 0): Promise<Response> {
    const { driver, network, forwarding } = this.context;
    const replica = driver.get(group);
    if (replica?.isLeader === true) return this.serveHere(replica, request);
    if (hops >= MAX_HOPS) throw noLeader();
    const to = forwarding.towardsLeader(group, replica?.leader);
    forwarding.refuseBeyond(group, to);
    const body = encodeUtf8(JSON.stringify({ group, hops: hops + 1, request } satisfies Forwarded<Request>));
    const response = await network.request(to, this.kind, body, { timeoutMs: 2 * POLL_MS });
    return JSON.parse(decodeUtf8(response)) as Response;
  }

  /** Serves the poll of another node. */
  async serve(from: MemberId, body: Uint8Array): Promise<Uint8Array> {
    const { group, hops, request } = JSON.parse(decodeUtf8(body)) as Forwarded<Request>;
    this.context.forwarding.refuseBeyond(group, from);
    return encodeUtf8(JSON.stringify(await this.poll(group, request, hops)));
  }
}
