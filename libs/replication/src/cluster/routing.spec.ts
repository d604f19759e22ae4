import type { GroupId } from '#contracts';
import { NO_SETTINGS, type NamespaceDocument } from './documents';
import { Patterns } from './patterns';
import { RouteTable } from './routing';

const NS = 'agent://pinned';
const [DEFAULT, PINNED] = [1 as GroupId, 2 as GroupId];

/** Whether a node in the region `eu` relies on a route, given its document and its contact with the meta group. */
function isReliable(
  document: Partial<NamespaceDocument> | undefined,
  { current, followed }: { readonly current: boolean; readonly followed: boolean },
): boolean {
  const whole = { ns: NS, settings: NO_SETTINGS, group: DEFAULT, movingTo: undefined, ...document };
  const namespaces = new Map(document === undefined ? [] : [[NS, whole as never]]);
  const documents = { wereCurrent: () => current, areFollowed: () => followed };
  const directory = { namespaces, patterns: new Patterns(), settingsOf: () => whole.settings };
  return new RouteTable(directory as never, 'eu', documents).knows(NS);
}

const pin = { settings: { ...NO_SETTINGS, regions: ['eu'] } };
const away = { current: false, followed: false };
const cutOff = { current: true, followed: false };
const following = { current: true, followed: true };

describe('a route', () => {
  test('into an established region pin is reliable, however old it is', () => {
    const inForce = { ...pin, group: PINNED };
    expect([away, cutOff, following].map((how) => isReliable(inForce, how))).toEqual([true, true, true]);
  });

  test('to the old group of a namespace that is being pinned is only reliable while new documents arrive', () => {
    const beingSet = { ...pin, movingTo: PINNED };
    expect([away, cutOff, following].map((how) => isReliable(beingSet, how))).toEqual([false, false, true]);
  });

  test('of a namespace without a known pin is reliable once the node has had all documents', () => {
    for (const document of [undefined, {}, { movingTo: PINNED }]) {
      expect([away, cutOff, following].map((how) => isReliable(document, how))).toEqual([false, true, true]);
    }
  });
});
