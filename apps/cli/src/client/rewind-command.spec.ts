import { ScriptedNode } from '../../test/scripted-node';

/** Goal: a rewind needs a moment, and prints how to undo it. Method: run the program against a small HTTP server. */
const COUNTS = { added: 1, changed: 2, removed: 3, expired: 0, stopped_runs: 4 };
const LISTS = { streams: ['log'], skipped_threads: ['thread/t'] };
const node = new ScriptedNode({ at_seq: 7, undo_seq: 20, commit_seq: 22, ...COUNTS, ...LISTS });

test('sends no request without a moment', async () => {
  const { code } = await node.run(['rewind', 'shop']);
  expect({ code, received: node.received }).toEqual({ code: 2, received: [] });
});

test('prints the counts, the streams and the command that undoes it', async () => {
  const { out } = await node.run(['rewind', 'shop', '--at-seq', '7', '--output', 'table']);
  expect(out.trimEnd().split('\n')).toEqual([
    'rewound shop to 7: 1 added, 2 changed, 3 removed',
    'stopped runs: 4',
    'not rewound: the stream log',
    'not rewound: thread/t, which would need a deleted stream',
    'to undo: agentstate rewind shop --at-seq 20',
  ]);
});
