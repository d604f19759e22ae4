import { ScriptedNode } from '../../test/scripted-node';

/** Goal: `snapshot create` handles the response of a long snapshot. Method: a node with scripted replies. */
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
