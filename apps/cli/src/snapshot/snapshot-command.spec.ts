import { ScriptedNode } from '../../test/scripted-node';

/** Goal: `snapshot create` and `delete` handle the responses of a node. Method: a node with scripted replies. */
const node = new ScriptedNode({});

test('prints the id that follows the line breaks', async () => {
  node.reply = { status: 200, text: '\n\n{"snapshot_id":"snap-1"}' };
  expect(await node.run(['snapshot', 'create'])).toEqual({ out: 'snap-1\n', err: '', code: 0 });
});

test("refers to the node's log if the response is cut, and takes no second snapshot", async () => {
  node.reply = { status: 200, text: '\n\n', isCut: true };
  const { out, err, code } = await node.run(['snapshot', 'create']);
  expect({ out, code, requests: node.received.length }).toEqual({ out: '', code: 1, requests: 1 });
  expect(err).toContain("the node's log has the reason");
});

test('reports the error line of a response that is cut', async () => {
  const text = '\n\n{"error":{"code":"storage_full","detail":"There is no room."}}\n';
  node.reply = { status: 200, text, isCut: true };
  const { err, code } = await node.run(['snapshot', 'create']);
  expect([code, err]).toEqual([1, expect.stringContaining('There is no room. (storage_full)')]);
});

test('delete names the nodes, and confirms only with --yes', async () => {
  node.reply = { status: 200, text: '{"snapshot_id":"snap-1","nodes":["a","b"]}' };
  const result = await node.run(['snapshot', 'delete', 'snap-1']);
  expect(result).toEqual({ out: 'deleted snap-1 on a, b\n', err: '', code: 0 });
  expect(node.received.at(-1)).toMatchObject({ method: 'DELETE', url: '/admin/snapshots/snap-1' });
  await node.run(['snapshot', 'delete', 'snap-1', '--yes']);
  expect(node.received.at(-1)).toMatchObject({ url: '/admin/snapshots/snap-1?confirm=true' });
});
