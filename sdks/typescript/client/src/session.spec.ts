import { Client } from './client';

/** Goal: a session's memory is bounded, and it still reads its own writes. Method: record the addresses of its reads. */
test('a session reads linearizably in a namespace whose position it has dropped', async () => {
  const searches: string[] = [];
  const record: typeof fetch = (url) => {
    searches.push(new URL(url).search);
    return Promise.resolve(Response.json({}));
  };
  const session = new Client('http://127.0.0.1:1', { token: null, session: true, fetch: record });
  for (let tenant = 0; tenant <= 10_000; tenant++) session.saw(`t/${tenant}`, 7);
  session.saw('t/0', 3);
  expect([session.position('t/0'), session.position('t/1')]).toEqual([undefined, 7]);
  for (const ns of ['t/0', 't/1']) await session.get(ns, 'a', { consistency: 'stale' });
  expect(searches).toEqual(['', '?consistency=stale&min_seq=7']);
});
