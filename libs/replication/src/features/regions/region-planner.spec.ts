/** Goal: a check reads a sample of the namespaces with a home region, but all of them count. Method: real documents. */
import { groupId } from '#contracts';
import { applyNext, MemoryStateStore } from '#testkit';
import { Directory } from '../../cluster/directory';
import { META_NAMESPACES, namespaceBody, neverPlaced, NO_SETTINGS } from '../../cluster/documents';
import { RegionPlanner } from './region-planner';

test('the region with the most namespaces gets the group, and each namespace keeps its home', () => {
  const meta = new MemoryStateStore();
  for (const [homeRegion, count] of Object.entries({ eu: 110, us: 230 }))
    for (let at = 0; at < count; at++) {
      const id = `${homeRegion}/${at}`;
      const document = { ...neverPlaced(id, groupId(1)), settings: { ...NO_SETTINGS, homeRegion } };
      const bodyJson = namespaceBody(document);
      const operations = [{ op: 'put', id, type: 'object', bodyJson, tags: {}, parents: [] }] as const;
      applyNext(meta, { kind: 'write', ns: META_NAMESPACES.namespaces, operations });
    }
  const directory = new Directory();
  directory.refresh(meta);
  jest.spyOn(directory.nodes, 'get').mockReturnValue({ state: 'active' } as never);
  const configuration = { voters: [1, 2] };
  const leader = {
    group: 1,
    role: 'leader',
    term: 1,
    commit: 1,
    configuration,
    matches: [{ member: 2, match: 1 }],
  };
  const statuses = [
    { member: 1, region: 'eu', space: 'ok', replicas: [leader] },
    { member: 2, region: 'us', space: 'ok', replicas: [] },
  ];
  const options = { followsCallers: false, obstacle: undefined };
  const plan = new RegionPlanner(directory, 10).plan(statuses as never, options);
  expect(plan.steps).toMatchObject([{ kind: 'transfer', handover: { from: 1, to: 2 } }]);
  expect(plan.reports).toHaveLength(200);
  expect(['eu', 'us'].map((region) => plan.mayServe('us/99', region))).toEqual([false, true]);
});
