import { Scratch } from '../../tools/launcher/scratch';
import { Client } from '../launcher/client';
import { Watcher } from '../launcher/watcher';

/** Goal: the basic features work for a new user. Method: one real server with real clients. */
describe('a single node', () => {
  const scratch = new Scratch();
  afterEach(() => scratch.clear());

  test('stores an object, returns it, and still has it after a restart', async () => {
    const dataDir = await scratch.folder();
    const first = await scratch.start({ dataDir });
    const before = new Client(first.url, 'agent://demo');
    const object = {
      type: 'task',
      body: { status: 'running', text: 'Ü\u2028"\\' },
      tags: { priority: 'high' },
    };
    const stored = await before.put('task-1', object);
    expect(stored).toMatchObject({ status: 200, body: { ...object, id: 'task-1', ns: 'agent://demo' } });
    expect(stored.headers.get('etag')).toBe(`"${stored.body.commit_seq}"`);
    expect((await before.get('task-1')).body).toEqual(stored.body);
    expect(await first.stop()).toEqual({ code: 0, signal: null });

    const second = await scratch.start({ dataDir });
    const after = new Client(second.url, 'agent://demo');
    expect((await after.get('task-1')).body).toEqual(stored.body);
    const next = await after.put('task-2', {});
    expect(next.body.commit_seq).toBeGreaterThan(stored.body.commit_seq);
    expect((await after.list()).body.map(({ id }) => id)).toEqual(['task-1', 'task-2']);
  });

  test('sends every change to a watcher and missed changes after a reconnect', async () => {
    const dataDir = await scratch.folder();
    const first = await scratch.start({ dataDir });
    const client = new Client(first.url, 'agent://demo');
    const watcher = scratch.keep(new Watcher(client));
    await watcher.until('its first bookmark', () => watcher.bookmarks.length > 0);
    await client.put('a', { body: 1 });
    await client.put('b', { body: 2 });
    await client.remove('a');
    await watcher.until('three changes', () => watcher.changes.length === 3);
    expect(watcher.changes).toMatchObject([
      { type: 'PUT', id: 'a', object: { body: 1 } },
      { type: 'PUT', id: 'b', object: { body: 2 } },
      { type: 'DELETE', id: 'a', reason: 'delete' },
    ]);

    // The port stays the same, so that the watcher can reconnect.
    await first.stop();
    await scratch.start({ dataDir, environment: { HTTP_PORT: `${first.port}` } });
    expect((await client.put('c', { body: 4 })).status).toBe(200);
    await watcher.until('the change after the restart', () => watcher.changes.length >= 4);
    const stillThere = scratch.keep(new Watcher(client, '?from_commit=1'));
    await stillThere.until('all changes', () => stillThere.changes.length >= 4);
    expect(stillThere.changes).toEqual(watcher.changes);
  });

  test('stops cleanly on Ctrl-C while a watch is open', async () => {
    const server = await scratch.start({ dataDir: await scratch.folder() });
    const watcher = scratch.keep(new Watcher(new Client(server.url, 'agent://demo')));
    await watcher.until('its first bookmark', () => watcher.bookmarks.length > 0);
    expect(await server.stop('SIGINT')).toEqual({ code: 0, signal: null });
  });
});
