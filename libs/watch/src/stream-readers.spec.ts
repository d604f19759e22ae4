import { type ChangeBatch, type ChangeEvent, commitSeq } from '#contracts';
import { StreamReaders } from './stream-readers';

// Goal: a commit wakes the readers of its streams, and those of the feed if it has objects. Method: one batch of each kind.

const EVENT = { kind: 'delete', id: 'a', type: 'object', tags: {} } as ChangeEvent;

test.each<[string, Pick<ChangeBatch, 'events' | 'streams'>, string[]]>([
  ['objects', { events: [EVENT] }, ['feed']],
  ['a stream', { events: [], streams: ['s'] }, ['s']],
  ['both, as in a merge', { events: [EVENT], streams: ['s'] }, ['s', 'feed']],
])('a change of %s', (_, change, expected) => {
  const readers = new StreamReaders();
  const woken: string[] = [];
  for (const stream of ['s', 'other', undefined])
    readers.add(stream, { changed: () => void woken.push(stream ?? 'feed'), end: () => undefined });
  readers.wake({ ns: 'a', commitSeq: commitSeq(2), prevCommitSeq: commitSeq(1), tsMs: 0, ...change });
  expect(woken).toEqual(expected);
});
