import { memberId, type MemberId } from '#contracts';
import { SimClock } from '#testkit';
import type { Directory } from '../../cluster/directory';
import { LostNodes } from './lost-nodes';
import { planAround } from '../../cluster/placement';

/** Goal: a node that is offline for long is only replaced by nodes in the allowed regions. Method: hand-made links. */
const REGIONS = ['eu', 'eu', 'eu', 'us'];
const NODES = REGIONS.map((region, at) => ({ member: memberId(at + 1), region, state: 'active' as const }));

function setUp(connected: Set<MemberId>) {
  const clock = new SimClock();
  const nodes = new Map(NODES.map((node) => [node.member, node])) as unknown as Directory['nodes'];
  const lost = new LostNodes({
    member: memberId(1),
    directory: { nodes },
    network: { connected: (member) => connected.has(member) },
    clock,
    graceMs: 1_000,
  });
  const plan = (regions: readonly string[] | undefined, replicas: number, voters: number[]) =>
    planAround(lost.all(), { regions, replicas, voters: voters.map(memberId) }, [...nodes.values()]);
  return { clock, lost, plan };
}

test('a node is lost after the grace period, not before, and is back as soon as it is connected', () => {
  const connected = new Set([2, 3, 4].map(memberId));
  const { clock, lost } = setUp(connected);
  lost.tick();
  connected.delete(memberId(2));
  clock.advance(999);
  lost.tick();
  expect([...lost.all()]).toEqual([]);
  clock.advance(1);
  expect([...lost.all()]).toEqual([2]);
  connected.add(memberId(2));
  lost.tick();
  expect([...lost.all()]).toEqual([]);
});

test('a node in the allowed regions replaces it; if there is none, it keeps its place', () => {
  const connected = new Set([3, 4].map(memberId));
  const { clock, lost, plan } = setUp(connected);
  lost.tick();
  clock.advance(1_000);
  lost.tick();
  expect(plan(['eu'], 2, [1, 2])).toEqual([1, 3]);
  expect(plan(['eu'], 3, [1, 2, 3])).toEqual([1, 2, 3]);
  expect(plan(undefined, 3, [1, 2, 3])).toEqual([1, 3, 4]);
});

test('a node that was never checked before counts as just seen', () => {
  const { clock, lost } = setUp(new Set());
  clock.advance(10_000);
  lost.tick();
  expect([...lost.all()]).toEqual([]);
});
