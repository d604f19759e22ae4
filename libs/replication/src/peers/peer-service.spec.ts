/** Goal: no data of a client leaves the regions of a pinned group. Method: its only replica is in another region. */
import { encodeOutcome } from '#codec';
import { type Command, type CommandOutcome, commitSeq, groupId, memberId } from '#contracts';
import { SimClock } from '#testkit';
import { Admission } from '../admission/admission';
import type { Driver } from '../group/driver';
import type { Network } from '../ports';
import { PeerKind } from '../protocol/peer-kinds';
import { PeerService } from './peer-service';

const ns = 'agent://pinned';
const [OUTSIDE, INSIDE] = [memberId(1), memberId(2)];
const DONE: CommandOutcome = { kind: 'done', commitSeq: commitSeq(1), results: [] };

/** Submits a command on the node outside of the regions. */
function submitOutside(command: Command): { readonly outcome: Promise<CommandOutcome>; sent: number[] } {
  const sent: number[] = [];
  const network: Pick<Network, 'setHandlers' | 'connected' | 'request'> = {
    setHandlers: () => undefined,
    connected: () => true,
    request: (_, kind) => {
      sent.push(kind);
      return Promise.resolve(encodeOutcome(DONE));
    },
  };
  const peers = new PeerService({
    member: OUTSIDE,
    onUnserved: () => undefined,
    network: network as Network,
    driver: new Map() as unknown as Driver,
    clock: new SimClock(),
    admission: new Admission(new SimClock(), undefined),
    directory: { commandLevel: 1 },
    holders: () => [INSIDE],
    isDistant: () => false,
    ask: () => Promise.resolve(undefined),
    regionPolicy: { isPinned: () => true, allows: (_, member) => member === INSIDE },
    onMissingReplica: () => undefined,
    onSnapshotOffer: () => undefined,
    onPeer: () => undefined,
    handlerOf: () => undefined,
  });
  return { outcome: peers.submit(groupId(2), command, 1_000), sent };
}

test("a client's command is not forwarded across a region pin", async () => {
  const { outcome, sent } = submitOutside({ kind: 'write', ns, operations: [{ op: 'delete', id: 'a' }] });
  await expect(outcome).rejects.toMatchObject({ extras: { moved: true } });
  expect(sent).toEqual([]);
});

test('a freeze is forwarded across a region pin', async () => {
  const freeze = { kind: 'ownership', ns, generation: 1, state: 'frozen', seqFloor: commitSeq(0) } as const;
  const { outcome, sent } = submitOutside(freeze);
  expect(await outcome).toEqual(DONE);
  expect(sent).toEqual([PeerKind.write]);
});
