// Goal: paging by offset reads each item once, and each page is right, whatever other clients write between pages.
import { createHash, randomUUID } from 'node:crypto';
import { Client } from '@agentstate/client';
import { AgentStateStore } from '@agentstate/langgraph';
import { client } from './threads.js';

const SEED = 1;
const FILES = ['files'];
/** A lone surrogate makes an item packed, so the server cannot compare its fields. */
const PACKED = { text: '\ud800' };
const FILTERS = [{}, { n: 1 }, { n: { $ne: 1 } }, { n: { $gte: 1 } }, { n: { $nin: [0] } }];

let namespace: string;
beforeEach(() => void (namespace = randomUUID()));
const newStore = (send?: typeof fetch): AgentStateStore =>
  new AgentStateStore(send ? new Client({ fetch: send }) : client, { namespace });

it.each(FILTERS.slice(0, 4))('reads each item once while items are inserted, with %j', async (filter) => {
  const value = { n: filter.n === 1 ? 1 : 2 };
  await Promise.all(Array.from({ length: 200 }, (_, at) => newStore().put(FILES, `b${at}`, value)));
  let [returned, found] = [0, 0];
  const store = newStore(async (url, request) => {
    const response = await fetch(url, request);
    const text = await response.clone().text();
    returned += text.split('"created_seq"').length - 1;
    return response;
  });
  for (let offset = 0; offset <= 200; offset += 20)
    found += (await store.search(FILES, { filter, limit: 20, offset })).length;
  expect([found, returned]).toEqual([200, 200 + 10]);
  returned = 0;
  for (let offset = 0; offset < 200; offset += 20) {
    await store.search(FILES, { filter, limit: 20, offset });
    await newStore().put(FILES, `a${offset}`, value);
  }
  expect(returned).toBeLessThanOrEqual(2 * 200 + 20);
});

it.each(FILTERS)(`returns the pages of a new store, with %j and seed ${SEED}`, async (filter) => {
  let draws = 0;
  const below = (end: number): number =>
    createHash('sha256').update(`${SEED} ${draws++}`).digest().readUInt32BE() % end;
  const write = (oddPercent: number): Promise<void> => {
    const key = `${below(60)}`;
    const odd = [{ n: '1' }, { n: true }, { n: 1, ...PACKED }, { n: 0, ...PACKED }][below(4)]!;
    if (below(10) < 3) return newStore().delete(FILES, key);
    return newStore().put(FILES, key, below(100) < oddPercent ? odd : { n: below(3) });
  };
  for (let count = 0; count < 80; count++) await write(0);
  const store = newStore();
  for (const oddPercent of [0, 0, 50, 50]) {
    for (let offset = 0; offset < 24; offset += 3) {
      const page = { filter, limit: 3, offset };
      expect(await store.search(FILES, page)).toEqual(await newStore().search(FILES, page));
      for (let writes = below(3); writes > 0; writes--) await write(oddPercent);
    }
  }
});

it('fills a page if an item is deleted during its read', async () => {
  for (const key of 'abc') await newStore().put(FILES, key, PACKED);
  const store = newStore(async (url, request) => {
    if (!(url as string).includes('/query')) await newStore().delete(FILES, 'a');
    return fetch(url, request);
  });
  expect((await store.search(FILES, { limit: 2 })).map(({ key }) => key)).toEqual(['b', 'c']);
});
